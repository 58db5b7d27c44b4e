"""Standbys whose hosts lack what the data needs."""
import re
import threading

import psycopg2
import pytest

from lab.collations import NEW_LIBC, ROWS, add_shop, count_found, install_new_libc, problems_of, read_from
from lab.controllers import Controllers
from lab.installation import Installation
from lab.waits import wait_for


def wait_for_problem(asked, name, code, text, timeout=30):
    def find():
        return [it for it in problems_of(asked, name) if it["reason_code"] == code and text in it["message"]]
    return wait_for(find, f"{code} for {name}", timeout, every=0.3)[0]


def is_readable(asked, name):
    return next(node["readable"] for node in asked.status()["nodes"] if node["name"] == name)


def upgrade_db2_and_fail_over(site):
    db1, db2, db3 = site.machines
    add_shop(site)
    db1.run("pgregent check")
    assert not problems_of(db1, "db1", "db2", "db3")
    reached, done = set(), threading.Event()

    def read():
        while not done.wait(0.05):
            for route in "pooled", db2.address:
                try:
                    reached.add((route, read_from(site, route)))
                except psycopg2.OperationalError:
                    pass

    reader = threading.Thread(target=read)
    db2.run(f"systemctl stop {db2.unit}")
    install_new_libc(db2)
    try:
        with site.rebooting(db2):
            reader.start()
        wait_for_problem(db1, "db2", "collation_differs", "en_US.utf8")
        site.wait_healthy(can_fail_over=True)
    finally:
        done.set()
        reader.join()
    assert reached == {("pooled", db3.address), (db2.address, db3.address)}

    with site.without_power(db1):
        assert wait_for(lambda: {db3.status()["primary"]} - {"db1", None}, "a failover", every=0.5) == {"db3"}
        assert wait_for(lambda: count_found(site), "db3 answers") == ROWS


def test_an_upgraded_host_gets_no_reader_and_is_not_promoted(lab):
    upgrade_db2_and_fail_over(Installation(lab))


@pytest.mark.on_request
def test_a_standby_that_starts_is_closed_before_its_agent_sees_it(lab):
    site = Installation(lab)
    _, db2, db3 = site.machines
    for has_agent in True, False:
        db2.run(f"systemctl stop {db2.unit}; systemctl kill --kill-whom=main --signal=STOP pgregent-agent")
        db2.run(f"systemctl start {db2.unit}")
        assert db2.value("SELECT pg_is_in_recovery()")
        assert read_from(site, db2.address) == db3.address
        if has_agent:
            db2.run("systemctl kill --kill-whom=main --signal=CONT pgregent-agent")
        wait_for(lambda: read_from(site, db2.address) == db2.address, "db2 admits readers", timeout=10)
        db2.run("systemctl kill --kill-whom=main --signal=CONT pgregent-agent")
        site.wait_healthy(can_fail_over=True)


@pytest.mark.on_request
@pytest.mark.versions
def test_an_upgraded_host_is_promoted_if_no_other_is_left(lab):
    site = Installation(lab)
    _, db2, db3 = site.machines
    upgrade_db2_and_fail_over(site)
    site.wait_healthy(can_fail_over=True)
    db3.run("pgregent node drain db1")
    wait_for(lambda: db3.status()["failover_ready"]["state"] == "limited", "it is not a plain yes", every=0.3)
    with site.rebooting(db3):
        assert wait_for(lambda: {db2.status()["primary"]} - {"db3", None}, "a new primary", every=0.5) == {"db2"}
    problem = wait_for_problem(db2, "db2", "collation_differs", "primary db2 can give wrong answers")
    db2.sql(f"""REINDEX TABLE users; {problem["hint"].split('"')[1]}""", dbname="shop")
    wait_for(lambda: not problems_of(db2, "db2"), "the error ends", timeout=10, every=0.3)
    assert count_found(site) == ROWS
    wait_for_problem(db2, "db3", "collation_differs", "en_US.utf8")


@pytest.mark.on_request
@pytest.mark.versions
def test_each_kind_of_need_is_found_in_any_database(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    add_shop(site)
    libraries, shared = (db1.value(f"SELECT setting FROM pg_config WHERE name = '{name}'")
                         for name in ("PKGLIBDIR", "SHAREDIR"))
    for machine in site.machines:  # The hosts share that directory, so each gets a copy.
        machine.run(f"cp -a {shared} /var/lib/shared; mount --bind /var/lib/shared {shared};"
                    f" echo 'big large' >{shared}/tsearch_data/words.syn")
    options = db1.value("SELECT setting FROM pg_config WHERE name = 'CONFIGURE'")  # conda-forge's differ from Debian's.
    zones = re.search(r"--with-system-tzdata=([^']+)", options)[1]
    has_icu = int(db1.value("SELECT count(*) FROM pg_collation WHERE collname = 'de-x-icu'"))
    locale = "provider = icu, locale = 'de'" if has_icu else "locale = 'en_US.utf8'"
    db1.sql(f"""CREATE EXTENSION pg_trgm; CREATE EXTENSION citext;
               CREATE COLLATION german ({locale});
               CREATE COLLATION english (locale = 'en_US.utf8');
               CREATE TABLE words (a text COLLATE english, b text, c text COLLATE "POSIX" UNIQUE);
               CREATE INDEX ON words (b COLLATE german);
               CREATE TEXT SEARCH DICTIONARY words (TEMPLATE = synonym, SYNONYMS = words);
               ALTER ROLE app SET timezone = 'Asia/Tokyo';
               ALTER DATABASE shop SET session_preload_libraries = auto_explain""", dbname="app")
    site.wait_caught_up()
    db1.run("pgregent check")
    assert not problems_of(db1, "db1", "db2", "db3")

    def move(path):
        return f"mv {path} {path}.away", f"mv {path}.away {path}"

    hide_zone, show_zone = move(f"{zones}/Asia")
    if zones != "/usr/share/zoneinfo":  # The agent watches only that directory.
        hide_zone += "; pgregent check || true"
    control, words = f"{shared}/extension/citext.control", f"{shared}/tsearch_data/words.syn"
    for (spoil, fix), code, text, is_unfit in (
            (move(f"{libraries}/pg_trgm.so"), "library_missing", "pg_trgm (database app)", True),
            ((f"mv {libraries}/pg_trgm.so /root; cp {libraries}/lo.so {libraries}/pg_trgm.so",
              f"mv /root/pg_trgm.so {libraries}"), "library_missing", "pg_trgm", True),
            (move(f"{libraries}/auto_explain.so"), "library_missing", "auto_explain", True),
            (move(words), "dictionary_differs", "words.syn", True),
            ((f"sed -i s/large/small/ {words}", f"sed -i s/small/large/ {words}"),
             "dictionary_differs", "wrong answers", True),
            ((f"sed -i.old \"s/^default_version.*/default_version = '9'/\" {control}", f"mv {control}.old {control}"),
             "extension_differs", "citext", False),
            ((hide_zone, show_zone), "time_zone_differs", "Asia/Tokyo", True)):
        db2.run(spoil)
        wait_for_problem(db1, "db2", code, text, timeout=10)
        assert is_readable(db1, "db2") != is_unfit, text
        assert not problems_of(db1, "db1", "db3") and db1.status()["failover_ready"]["ready"]
        db2.run(fix)
        db1.run("pgregent check")
        assert not problems_of(db1, "db2") and is_readable(db1, "db2"), text

    db2.run(move(f"{libraries}/hstore.so")[0] + "; pgregent check")
    db1.sql("CREATE EXTENSION hstore", dbname="shop")  # Nothing changes on db2's host, and nobody asks.
    wait_for_problem(db1, "db2", "library_missing", "hstore")

    db1.sql("UPDATE pg_collation SET collversion = '1' WHERE collname = 'german'", dbname="app")
    site.wait_caught_up()
    db1.run("pgregent check", expect=None)
    hint = wait_for_problem(db1, "db1", "collation_differs", "german")["hint"]
    assert "ALTER COLLATION public.german REFRESH" in hint
    assert is_readable(db1, "db3") and db1.status()["failover_ready"]["ready"]  # All nodes share it.
    db3.sql("SELECT pg_wal_replay_pause()")
    db1.sql(hint.split('"')[1], dbname="app")
    db1.run("pgregent check", expect=None)
    assert problems_of(db1, "db3") and not problems_of(db1, "db1")
    db3.sql("SELECT pg_wal_replay_resume()")
    wait_for(lambda: not problems_of(db1, "db3"), "the warning ends with the replay of the fix", 10, every=0.3)

    install_new_libc(db3, NEW_LIBC.replace("gnu_get_libc_version", "unused"))  # The same version, in another order.
    db3.run(f"systemctl restart {db3.unit}")
    wait_for_problem(db1, "db3", "collation_differs", "public.english")
    assert not is_readable(db1, "db3")


@pytest.mark.on_request
def test_without_agents_the_leader_asks(lab, servers):
    pg1, pg2, pg3 = servers
    group = Controllers(lab)
    group.start()
    group.apply(pg1, pg2, pg3)
    assert "cannot use" not in str(group.cli("check", "main"))
    pg1.sql("CREATE DATABASE shop")
    pg1.sql("UPDATE pg_database SET datcollate = 'nowhere' WHERE datname = 'shop'")
    wait_for(lambda: "pg2 can fail queries or logins: it cannot use locale nowhere" in str(group.cli("check", "main")),
             "check names the locale")
    group.stop()
