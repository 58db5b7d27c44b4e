"""Random histories and restores: docs/internals/verification.md, "Generated restores". run.py is the entry."""
