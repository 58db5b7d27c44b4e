#!/usr/bin/python3
"""completion.py bash|zsh|fish PROGRAM: prints the shell completion of a program, made of its --help.

It completes commands, verbs, options and file names. It never asks a controller, which might not answer.
"""
import re
import shlex
import sys

from helptext import Help, Option, read

BASH = """# Completion of {name} for bash.
{function}() {{
    local word=${{COMP_WORDS[COMP_CWORD]}} command='' verbs='' options='' value_of='' arguments=0 i
    for ((i = 1; i < COMP_CWORD; i++)); do
        if [[ -n $value_of ]]; then
            [[ ${{COMP_WORDS[i]}} == = ]] || value_of=''
            continue
        fi
        case ${{COMP_WORDS[i]}} in
            {with_values}) value_of=${{COMP_WORDS[i]}} ;;
            -*) ;;
            *) if [[ -z $command ]]; then command=${{COMP_WORDS[i]}}; else arguments=$((arguments + 1)); fi ;;
        esac
    done
    COMPREPLY=()
    [[ $word != = ]] || word=''
    case $value_of in
        '') ;;
{values}
        *) return ;;
    esac
    case $command in
{commands}
    esac
    if [[ $word == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$options {common}" -- "$word")
    elif ((arguments == 0)); then
        mapfile -t COMPREPLY < <(compgen -W "$verbs" -- "$word")
    fi
}}
complete -o default -F {function} {name}"""

ZSH = """#compdef {name}
local context state state_descr line
local -A opt_args
local -a common=(
    {common}
)
local -a commands=(
    {summaries}
)
if (( ! $#commands )); then
    _arguments $common
    return
fi
_arguments $common '1:command:{{_describe command commands}}' '*::argument:->argument' && return
[[ $state == argument ]] || return
case $words[1] in
    help) _describe command commands ;;
{commands}
esac"""


def names(options: list[Option]) -> str:
    return " ".join(option.name for option in options)


def bash(program: Help) -> str:
    every = {option.name: option for part in (program, *program.commands) for option in part.options}
    valued = [option for option in every.values() if option.value]
    values = [f"""        {option.name}) mapfile -t COMPREPLY < <(compgen -W '{" ".join(option.choices)}' -- "$word")"""
              " && return ;;" for option in valued if option.choices]
    commands = [f"""        '' | help) verbs='{" ".join(command.name for command in program.commands)}' ;;"""]
    commands += [f"""        {command.name}) verbs='{" ".join(command.verbs)}' options='{names(command.options)}' ;;"""
                 for command in program.commands]
    return BASH.format(name=program.name, function="_" + program.name.replace("-", "_"), common=names(program.options),
                       with_values=" | ".join(["-f", *(option.name for option in valued)]), values="\n".join(values),
                       commands="\n".join(commands))


def zsh(program: Help) -> str:
    def specification(option: Option) -> str:
        text = re.sub(r"([][\\:])", r"\\\1", option.text)
        if not option.value:
            return shlex.quote(f"{option.name}[{text}]")
        action = "_files" if option.takes_path else f"({' '.join(option.choices)})" if option.choices else " "
        placeholder = option.value.replace(":", r"\:")
        return shlex.quote(f"{option.name}=[{text}]:{placeholder}:{action}")

    def case(command: Help) -> str:
        verbs = [f"'1:verb:({' '.join(command.verbs)})'"] if command.verbs else []
        words = [*map(specification, command.options), *verbs, "'*:argument:_default'"]
        return f"    {command.name}) _arguments $common {' '.join(words)} ;;"

    summaries = (shlex.quote(f"{command.name}:{command.summary}") for command in program.commands)
    return ZSH.format(name=program.name, common="\n    ".join(map(specification, program.options)),
                      summaries="\n    ".join(summaries), commands="\n".join(map(case, program.commands)))


def fish(program: Help) -> str:
    def quote(text: str) -> str:
        return "'" + re.sub(r"(['\\])", r"\\\1", text) + "'"

    def flags(option: Option) -> str:
        value = " -r -F" if option.takes_path else f" -x -a {quote(' '.join(option.choices))}" if option.value else ""
        return f"-l {option.name[2:]}{value} -d {quote(option.text)}"

    lines = ["-f", *map(flags, program.options)]
    for command in program.commands:
        seen = f"__fish_seen_subcommand_from {command.name}"
        lines.append(f"-n __fish_use_subcommand -a {command.name} -d {quote(command.summary)}")
        lines += [f"-n '{seen}' {flags(option)}" for option in command.options]
        if verbs := " ".join(command.verbs):
            lines.append(f"-n '{seen}; and not __fish_seen_subcommand_from {verbs}' -a '{verbs}'")
    return "\n".join(f"complete -c {program.name} {line}" for line in lines)


if __name__ == "__main__":
    whole = read(sys.argv[2])
    whole.commands = whole.by_first_word()
    print({"bash": bash, "zsh": zsh, "fish": fish}[sys.argv[1]](whole))
