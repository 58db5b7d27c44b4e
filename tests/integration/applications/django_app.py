"""Django, with the settings in the file that is its argument. __init__.py says what it does."""
import itertools
import os
import runpy
import sys
import threading
import time

import django
import psycopg2
from django.conf import settings
from django.core import signals
from django.db import connection, migrations, models
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.state import ProjectState

TABLE = os.environ["TABLE"]


def say(text):
    os.write(1, (" ".join(text.split()) + "\n").encode())


def migrate():
    """Returns the model."""
    executor, state = MigrationExecutor(connection), ProjectState()
    for number, operation in enumerate([
            migrations.CreateModel("Item", [("id", models.IntegerField(primary_key=True))], {"db_table": TABLE}),
            migrations.AddField("Item", "note", models.TextField(null=True))]):
        migration = migrations.Migration(str(number), TABLE)
        migration.operations = [operation]
        state = executor.apply_migration(state, migration)
    return state.apps.get_model(TABLE, "Item")


def request(items, worker, key):
    items.create(id=key, note=f"note {key}")
    say(f"wrote {key}")
    # Outside a transaction, iterator() declares a cursor WITH HOLD.
    answer = [(item.note, items.get(note=item.note).id) for item in items.filter(id=key).iterator(chunk_size=1)]
    if answer != [(f"note {key}", key)]:
        return f"wrong {worker} {key}: {answer}"
    with connection.cursor() as cursor:
        cursor.execute("SELECT server(%s)", [worker])
        return f"ok {worker} {cursor.fetchone()[0]}"


def work(items, worker):
    for number in itertools.count():
        signals.request_started.send(None)
        try:
            say(request(items, worker, 2 * number + worker))
        except (django.db.Error, psycopg2.Error) as error:  # iterator() lets the latter through when it closes.
            say(f"error {worker} {error!r}")
        signals.request_finished.send(None)
        if number >= int(os.environ["BURST"]):
            time.sleep(int(os.environ["PAUSE_MS"]) / 1000)


def main():
    settings.configure(DATABASES=runpy.run_path(sys.argv[1])["DATABASES"], USE_TZ=True)
    django.setup()
    items = migrate().objects
    threading.Thread(target=work, args=(items, 1), daemon=True).start()
    work(items, 0)


if __name__ == "__main__":
    main()
