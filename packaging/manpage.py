#!/usr/bin/python3
"""manpage.py PROGRAM VERSION DOCDIR: prints the man page of a program, made of its --help."""
import re
import sys

import helptext

# Section, summary, description, the page to read next, and files.
PROGRAMS = {
    "pgregent": (1, "set up and operate PostgreSQL clusters with automatic failover",
                 "pgregent is the command line of the failover controller. It talks to the controllers over HTTPS.",
                 "operations.md", {"~/.config/pgregent.yaml": "The controllers' addresses, and your certificate.",
                                   "/etc/pgregent/cli.yaml": "The same for this host, written by init and join."}),
    "pgregentd": (8, "failover controller for PostgreSQL",
                  "A group of controllers agrees by Raft on which server is the primary, and replaces it when it "
                  "fails. pgregentd is one such controller. It normally runs as pgregentd.service.",
                  "reference/configuration.md",
                  {"/etc/pgregent/pgregent.yaml": "The configuration.",
                   "/var/lib/pgregent": "The Raft log. Never restore an older copy of it."}),
    "pgregent-agent": (8, "start, stop, rewind and clone the local PostgreSQL server for pgregent",
                       "The agent runs as the PostgreSQL user on a database host and carries out the controllers' "
                       "node commands. It normally runs as pgregent-agent.service.",
                       "reference/agent.md", {"/etc/pgregent/agent.yaml": "The configuration."}),
    "pgregent-vip": (8, "hold the virtual IP address of a pgregent cluster",
                     "pgregent-vip puts the cluster's virtual address on this host while the agent asks for that. It "
                     "normally runs as pgregent-vip.service.",
                     "reference/vip.md", {"/etc/pgregent/vip.yaml": "The address, written by init and join."}),
}


def escape(text: str) -> str:
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("~", r"\(ti")
    text = re.sub(r"^(?=[.'])", r"\\&", text)
    return "".join(char if char.isascii() else rf"\[u{ord(char):04X}]" for char in text)


def paragraph(text: str) -> list[str]:
    """Lines like "verb  meaning" become a list."""
    lines = [".PP"]
    for line in text.splitlines():
        if item := re.fullmatch(r" *(\S+(?: \S+)?) {2,}(\S.*)", line):
            lines += [".TP", rf"\fB{escape(item[1])}\fR", escape(item[2])]
        else:
            lines.append(escape(line.strip()))
    return lines[1:] if lines[1] == ".TP" else lines


def options(entries: list[helptext.Option]) -> list[str]:
    return [line for option in entries for line in (
        ".TP", rf"\fB{escape(option.name)}\fR" + (rf" \fI{escape(option.value)}\fR" if option.value else ""),
        escape(option.text))]


def synopsis(usage: list[str]) -> list[str]:
    return [line for form in usage for line in (rf"\fB{escape(form)}\fR", ".br")][:-1]


def page(program: helptext.Help, version: str, docdir: str) -> list[str]:
    section, summary, description, manual, files = PROGRAMS[program.name]
    lines = [f'.TH {escape(program.name.upper())} {section} "" "pgregent {version}" "pgregent manual"', ".nh", ".ad l",
             ".SH NAME", rf"{escape(program.name)} \- {summary}", ".SH SYNOPSIS", *synopsis(program.usage),
             ".SH DESCRIPTION", escape(description)]
    if program.commands:
        lines.append(".SH COMMANDS")
    for command in program.commands:
        lines += [f".SS {escape(command.name)}", *synopsis(command.usage)]
        lines += [line for text in command.paragraphs for line in paragraph(text)] + options(command.options)
    lines += [".SH OPTIONS", *options(program.options)]
    lines += [line for text in program.paragraphs for line in paragraph(text)]
    lines.append(".SH FILES")
    for path, text in files.items():
        lines += [".TP", rf"\fI{escape(path)}\fR", escape(text)]
    others = [rf"\fB{escape(name)}\fR({facts[0]})," for name, facts in PROGRAMS.items() if name != program.name]
    return [*lines, ".SH SEE ALSO", *others, rf"\fI{escape(docdir)}/docs/{manual}\fR"]


if __name__ == "__main__":
    print("\n".join(page(helptext.read(sys.argv[1]), *sys.argv[2:])))
