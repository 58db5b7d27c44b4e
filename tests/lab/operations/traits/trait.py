"""A trait is something ordinary that a cluster may have. Each subclass is one, named as its class in snake case."""
from __future__ import annotations

import re
from typing import TYPE_CHECKING

from lab.machines import Machine
from lab.operations.facts import Key

if TYPE_CHECKING:
    from lab.operations.scene import Scene

TRAITS: dict[str, type[Trait]] = {}


def create_table(name: str, clauses: str = "", kind: str = "", rows: int = 2000) -> str:
    """Of some pages, analyzed and all visible. Autovacuum would hide the loss of its statistics."""
    return f"""CREATE {kind} TABLE {name} (id bigint PRIMARY KEY, body text) WITH (autovacuum_enabled = off) {clauses};
               INSERT INTO {name} SELECT n, md5(n::text) FROM generate_series(1, {rows}) n; VACUUM ANALYZE {name};"""


def create_database(scene: Scene, name: str, clauses: str = "") -> None:
    quoted = name.replace('"', '""')
    scene.sql(f'CREATE DATABASE "{quoted}" {clauses}')
    scene.sql(f"CREATE EXTENSION IF NOT EXISTS amcheck; {create_table('stock_items')}", name)


class Trait:
    """A class whose name begins with an underscore is only a base of others."""

    name = ""
    share = 0.2  # Of the clusters that have it.
    group = ""  # A cluster draws at most one trait of a group.
    since = 13  # The first release that can have it.
    is_early = False  # It is there before the first operation.
    settings: dict[str, str] = {}  # All hosts have them from the start.
    library = ""  # To preload.
    stanza = ""  # Of the operator's own backups.
    obstacle = ""  # pgregent may refuse an operation for it, in words that match this. Then it needs remove().
    statements = ""  # They install it in the database `app`.

    def __init_subclass__(cls) -> None:
        if not cls.__name__.startswith("_"):
            cls.name = re.sub(r"(?<!^)(?=[A-Z])", "_", cls.__name__).lower()
            TRAITS[cls.name] = cls

    def alter(self, scene: Scene, machine: Machine) -> None:
        """Changes a new host, whose server is stopped."""

    def install(self, scene: Scene) -> None:
        """Also after the cluster has returned to a moment without it."""
        if self.statements:
            scene.sql(self.statements)

    def renew(self, scene: Scene) -> None:
        """Before each operation: puts back what earlier ones have taken."""

    def resume(self, scene: Scene) -> None:
        """An operation begins."""

    def pause(self, scene: Scene) -> None:
        """It has ended, and nothing may write any more. It may also have brought this trait back."""

    def find_losses(self, scene: Scene) -> dict[Key, str]:
        """Those that facts.py cannot see."""
        return {}

    def repository_options(self, scene: Scene) -> str:
        """Lines for the section [global] of pgBackRest's configuration."""
        return ""

    def remove(self, scene: Scene) -> None:
        """As an operator would after a refusal. The rows stay."""
        raise NotImplementedError(self.name)
