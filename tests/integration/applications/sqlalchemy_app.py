"""SQLAlchemy and Alembic, with the engine in the file that is its argument. __init__.py says what it does."""
import asyncio
import itertools
import os
import runpy
import sys

from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import Column, Integer, MetaData, Table, Text, func, select

TABLE = os.environ["TABLE"]


def say(text):
    print(*text.split(), flush=True)


def migrate(connection):
    """Returns the table, as the catalogs describe it."""
    operations = Operations(MigrationContext.configure(connection))
    operations.create_table(TABLE, Column("id", Integer, primary_key=True))
    operations.add_column(TABLE, Column("note", Text))
    return Table(TABLE, MetaData(), autoload_with=connection)


async def request(engine, items, worker, key):
    async with engine.begin() as connection:
        await connection.execute(items.insert().values(id=key, note=f"note {key}"))
    say(f"wrote {key}")
    async with engine.connect() as connection:
        answer = [await connection.scalar(select(column).where(items.c.id == key)) for column in items.c]
        if answer != [key, f"note {key}"]:
            return f"wrong {worker} {key}: {answer}"
        return f"ok {worker} {await connection.scalar(select(func.server(worker)))}"


async def work(engine, items, worker):
    for number in itertools.count():
        try:
            say(await request(engine, items, worker, 2 * number + worker))
        except Exception as error:
            say(f"error {worker} {error!r}")
        if number >= int(os.environ["BURST"]):
            await asyncio.sleep(int(os.environ["PAUSE_MS"]) / 1000)


async def main():
    engine = runpy.run_path(sys.argv[1])["engine"]
    async with engine.begin() as connection:
        items = await connection.run_sync(migrate)
    await asyncio.gather(work(engine, items, 0), work(engine, items, 1))


if __name__ == "__main__":
    asyncio.run(main())
