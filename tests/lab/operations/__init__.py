"""Random operations on clusters with random traits, under writes. Begin with run.py."""
