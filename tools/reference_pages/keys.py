"""configuration.md: the keys of a controller and of a cluster, with their defaults and types."""
from .facts import Facts
from .markdown import fill_tables, sentences, table


def update(page: str, facts: Facts) -> str:
    tables = {}
    for name in ("controller keys", "cluster keys"):
        meanings = sentences(page, [key for key, _, _ in facts[name]], only=name)
        tables[name] = table(("key", "default", "takes", "meaning"),
                             [(f"`{key}`", default, takes, meanings[key]) for key, default, takes in facts[name]])
    return fill_tables(page, tables)
