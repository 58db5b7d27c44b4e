"""The modules register their traits in TRAITS."""
from lab.operations.traits import databases, hosts, objects, repository, slots, tablespaces, writers  # noqa: F401
from lab.operations.traits.trait import TRAITS, Trait  # noqa: F401
