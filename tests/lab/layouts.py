"""Installations in several sites, from the commands of docs/sites.md."""
import re

from lab.guides import adapt
from lab.installation import PAGE, Installation

COMMAND = re.compile(r"pgregent (?:init|join)(.*) --site (\w+)(.*?) +# on (\w+)")


def install_in_sites(lab, block):
    """Types the quick start, with the `init` and `join` of @block. Each site also has room for a host "app-SITE"."""
    block = adapt(block, {"--clients ": "--clients 10.0.3.0/24,"})  # The lab's own application is in no site.
    commands = [COMMAND.fullmatch(line).groups() for line in block.splitlines()]
    for site in dict.fromkeys(site for _, site, _, _ in commands):
        lab.add_site(site, f"app-{site}", *(name for _, its_site, _, name in commands if its_site == site))
    return Installation(lab, hosts={name: before + after for before, _, after, name in commands},
                        page=re.sub(r" --clients \S+", "", PAGE))
