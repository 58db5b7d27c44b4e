"""Hosts of an Installation that differ in what the data needs from them."""
import shutil

from lab.installation import ask

NEW_LIBC = """
#include <locale.h>
#include <string.h>
const char *gnu_get_libc_version(void) { return "2.99"; }
int strcoll(const char *a, const char *b) { return strcmp(a, b); }
int strcoll_l(const char *a, const char *b, locale_t locale) { return strcmp(a, b); }
"""
LOCALE = "/usr/lib/locale/en_US.utf8"
ROWS = 2000
NAMES = f"SELECT CASE WHEN i % 2 = 0 THEN 'a-' ELSE 'a' END || i FROM generate_series(1, {ROWS}) i"
CODES = {"collation_differs", "locale_missing", "library_missing", "extension_differs", "dictionary_differs",
         "time_zone_differs", "host_not_compared"}


def add_shop(site):
    """A database with the locale en_US, and a table whose order differs from that of its bytes."""
    db1, *standbys = site.machines
    db1.run(f"localedef --no-archive -i en_US -f UTF-8 {LOCALE}")
    for standby in standbys:
        shutil.copytree(db1.path(LOCALE), standby.path(LOCALE), dirs_exist_ok=True)
    db1.sql("CREATE DATABASE shop OWNER app TEMPLATE template0 LOCALE 'en_US.utf8'")
    ask(site.application, f"{site.dsn} dbname=shop",
        f"CREATE TABLE users (name text PRIMARY KEY); INSERT INTO users {NAMES}; ANALYZE users")
    site.wait_caught_up()


def install_new_libc(machine, source=NEW_LIBC):
    """It has another version, and sorts by bytes. Programs get it when they start."""
    machine.run("gcc -shared -fPIC -x c -o /usr/lib/new-libc.so - && echo /usr/lib/new-libc.so >/etc/ld.so.preload",
                source)


def count_found(site):
    """The rows that the primary finds through the index."""
    return ask(site.application, f"{site.dsn} dbname=shop",
               f"SELECT count(*) FROM ({NAMES}) wanted(each) WHERE (SELECT true FROM users WHERE name = each)")


def read_from(site, route):
    """The server that a reader reaches. @route: "pooled", or the address to try first on the direct route."""
    hosts = ",".join([route, *(machine.address for machine in site.machines)])
    dsn = (f"{site.pooled_dsn} dbname=app_ro" if route == "pooled"
           else f"{site.dsn} host={hosts} target_session_attrs=prefer-standby")
    return ask(site.application, dsn, "SELECT host(inet_server_addr())")


def problems_of(asked, *names):
    """What `status` says of the hosts of these nodes."""
    return [problem for problem in asked.status()["problems"]
            if problem["reason_code"] in CODES and problem["node"] in names]
