"""Reads what the programs print for --help. The man pages and completions are made of it, so they cannot differ."""
import dataclasses
import os
import re
import subprocess

# "  --to NODE   text", where the text may follow after a single space if the synopsis fills its column.
OPTION = re.compile(r"^ {2}(?:-\w, )?(--[a-z][a-z0-9-]*)(?:[ =]([A-Z][^ ]*|[a-z]+(?:\|[a-z]+)+))?(?: +(.*))?$")
COMMAND = re.compile(r"^ {2}([a-z][a-z-]*(?: [a-z][a-z-]*)?) {2,}(.*)$")


@dataclasses.dataclass
class Option:
    name: str
    value: str  # Its placeholder; empty for a switch.
    text: str

    @property
    def takes_path(self) -> bool:
        return bool(re.search("FILE|DIR|PATH", self.value))

    @property
    def choices(self) -> list[str]:
        return self.value.split("|") if re.fullmatch(r"[a-z]+(\|[a-z]+)+", self.value) else []


@dataclasses.dataclass
class Help:
    """Of a program, or of one of its commands."""

    name: str
    usage: list[str] = dataclasses.field(default_factory=list)
    paragraphs: list[str] = dataclasses.field(default_factory=list)
    options: list[Option] = dataclasses.field(default_factory=list)
    commands: list["Help"] = dataclasses.field(default_factory=list)
    summary: str = ""
    group: str = ""  # The heading under which --help lists the command.

    def by_first_word(self) -> list["Help"]:
        """The commands, with "node" and "node add" merged into one."""
        merged: dict[str, Help] = {}
        for command in self.commands:
            word = command.name.split()[0]
            whole = merged.setdefault(word, Help(word, summary=command.summary))
            whole.summary = command.summary if command.name == word else whole.summary
            whole.usage += command.usage
            known = {option.name for option in whole.options}
            whole.options += [option for option in command.options if option.name not in known]
        return list(merged.values())

    @property
    def verbs(self) -> list[str]:
        """The fixed words that can follow a command, as in "node rejoin|reclone" and "controller list | add NAME"."""
        forms = [line.partition(f" {self.name} ")[2].removeprefix("[CLUSTER] ").strip("[") for line in self.usage]
        alternatives = [alternative.strip() for form in forms if re.match("[a-z]", form)
                        for alternative in form.split("|")]
        return list(dict.fromkeys(match[0] for word in alternatives if (match := re.match("[a-z][a-z-]*", word))))


def ask(program: str, *words: str) -> str:
    # The leak check of a sanitizer build would take longer than all the rest.
    return subprocess.run([program, *words, "--help"], text=True, stdout=subprocess.PIPE, check=True,
                          env={**os.environ, "ASAN_OPTIONS": "detect_leaks=0"}).stdout


def parse(name: str, text: str) -> Help:
    usage, *blocks = text.strip("\n").split("\n\n")
    result = Help(name, [re.sub(r"^(usage:|or:)? *", "", line.strip(), flags=re.I) for line in usage.splitlines()])
    for block in blocks:
        heading, *rest = lines = block.splitlines()
        if any(OPTION.match(line) for line in lines[:2]):
            for line in rest if heading.endswith(":") else lines:
                if match := OPTION.match(line):
                    result.options.append(Option(match[1], match[2] or "", match[3] or ""))
                elif line.startswith(" "):
                    result.options[-1].text += " " + line.strip()
                else:
                    result.paragraphs.append(line)
        elif re.search("^commands to |commands:$", heading, re.I):
            result.commands += [Help(match[1], summary=match[2], group=heading.removesuffix(":"))
                                for match in map(COMMAND.match, rest) if match]
        elif not re.fullmatch(r'Run "pgregent (help|COMMAND --help)".*', block):
            result.paragraphs.append(block)
    return result


def read(program: str) -> Help:
    result = parse(os.path.basename(program), ask(program))
    result.commands = [dataclasses.replace(parse(command.name, ask(program, *command.name.split())),
                                           summary=command.summary, group=command.group)
                       for command in result.commands]
    if not result.options:
        raise ValueError(f"{program} --help lists no options")
    return result
