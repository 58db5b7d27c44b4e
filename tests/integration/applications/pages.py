"""Each client's configuration for either route, from the documentation."""
import re

from lab.controllers import ROOT

# Each guide, with the reference page that has its longer examples.
CLIENTS = "".join((ROOT / "docs" / page).read_text() for page in ("clients.md", "reference/integrations.md"))
POOLED = "".join((ROOT / "docs" / page).read_text() for page in ("pooled-route.md", "reference/pgbouncer.md"))
ASKS_FOR_PRIMARY = r'("target_session_attrs"|target_session_attrs)\W+read-write"?,?\s+|targetServerType=primary&'
# Where a reader would put a setting from the table: after this text, and with this separator.
PLACES = {
    "psycopg 3": ("port=6432", ", "),
    "Django": ('"PORT": 6432', ", "),
    "Rails": ("port: 6432", "\n  "),
    "SQLAlchemy with asyncpg": ("port=6432", ", "),
    "pgx": ("port=6432", " "),
    "lib/pq": ("port=6432", " "),
    "JDBC": ("user=app", "&"),
}


def block(heading, page=CLIENTS, number=0):
    section = re.search(rf"^##+ {re.escape(heading)}\n([\s\S]*?)(?=^##|\Z)", page, re.MULTILINE)[1]
    return re.findall(r"^```\w*\n([\s\S]*?)\n```", section, re.MULTILINE)[number]


def cures(client, sql=False):
    """What the table's second column begins with in the rows of @client: its settings, or else its @sql."""
    found = re.findall(rf"^\| {re.escape(client)} \| `(.*?)`", POOLED, re.MULTILINE)
    return [cure for cure in found if cure.startswith("ALTER ") == sql]


def to_pooler(text):
    return re.sub(ASKS_FOR_PRIMARY, "", text).replace("5432", "6432")


def configuration(client, route):
    """@client: its heading in CLIENTS. @route: "direct" or "pooled"."""
    if route == "direct":
        return block(client)
    if client == "libpq":
        return block("3. Connect", POOLED)
    text = to_pooler(block(client))
    for cure in cures(client):
        place, separator = PLACES[client]
        assert text.count(place) == 1, client
        text = text.replace(place, place + separator + cure)
    return text
