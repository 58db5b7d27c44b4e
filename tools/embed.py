#!/usr/bin/env python3
"""Write a C file that defines a table of struct embedded_file: embed.py OUTPUT SYMBOL FILE..."""
import sys
from pathlib import Path

TYPES = {
    ".css": "text/css; charset=utf-8",
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
    ".yaml": "application/yaml",
}


def literal(content: bytes) -> str:
    """Octal escapes have a fixed length, so no following character can extend one."""
    lines = content.splitlines(keepends=True) or [b""]
    return "\n".join('     "' + "".join(f"\\{byte:03o}" for byte in line) + '"' for line in lines)


def main(output: str, symbol: str, *names: str) -> None:
    text = f'#include "base/embedded.h"\n\nconst struct embedded_file {symbol}[] = {{\n'
    for path in map(Path, names):
        content = path.read_bytes()
        text += f'    {{"{path.name}", "{TYPES[path.suffix]}",\n{literal(content)},\n     {len(content)}}},\n'
    Path(output).write_text(text + "    {0},\n};\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
