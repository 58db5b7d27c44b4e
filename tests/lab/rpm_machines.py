"""Machines that imitate RHEL with PostgreSQL's own RPMs (PGDG), as they are after `dnf install`.

    db1 = RpmMachine(lab, "db1", "10.0.0.11", "18", *packages.portable("rpm"))
    db1.run("dnf install ./pgregent-*.rpm; /usr/pgsql-18/bin/postgresql-18-setup initdb")

Paths, owners, users, units and default settings follow the spec files of postgresql18 and pgbouncer. The programs, the
libraries and systemd are Debian's, and there is neither SELinux nor firewalld. `dnf` is a stand-in for `rpm --nodeps`.
"""
from lab.machines import Machine

WITHOUT_DEBIAN = """
find /usr/bin -lname '*/pg_wrapper' -delete
rm -rf /etc/debian_version /etc/postgresql /var/{lib,log}/postgresql /etc/pgbouncer/* /etc/default/pgbouncer
rm /lib/systemd/system/postgresql{,@}.service /lib/systemd/system-generators/postgresql-generator
sed -i '/^ssl-cert:/d' /etc/group /etc/gshadow
sed -i 's|:/var/lib/postgresql:|:/var/lib/pgsql:|' /etc/passwd
install -d -o postgres -g postgres -m 700 /var/lib/pgsql
echo 'd /run/postgresql 0755 postgres postgres' >/usr/lib/tmpfiles.d/postgresql-common.conf

cat >/usr/bin/dnf <<'END'
#!/bin/bash -e
for word in "${@:2}"; do
    case $word in
    -* | pgbouncer) ;;
    *.rpm) rpm --upgrade --nodeps "$word" ;;
    *) [[ $word =~ ^postgresql([0-9]+)-server$ && -d /usr/pgsql-${BASH_REMATCH[1]} ]] ;;
    esac
done
END
chmod +x /usr/bin/dnf
"""

PGBOUNCER = """
useradd --system --user-group pgbouncer
mv /usr/sbin/pgbouncer /usr/bin
install -d -o pgbouncer -g pgbouncer -m 700 /var/log/pgbouncer
echo 'd /run/pgbouncer 0700 pgbouncer pgbouncer' >>/usr/lib/tmpfiles.d/postgresql-common.conf

cat >/etc/pgbouncer/pgbouncer.ini <<'END'
[databases]
[users]
[pgbouncer]
logfile = /var/log/pgbouncer/pgbouncer.log
pidfile = /var/run/pgbouncer/pgbouncer.pid
listen_addr = localhost
listen_port = 6432
auth_type = md5
auth_file = /etc/pgbouncer/userlist.txt
admin_users = postgres
stats_users = stats, postgres
END

cat >/lib/systemd/system/pgbouncer.service <<'END'
[Service]
Type=notify
User=pgbouncer
Group=pgbouncer
ExecStart=/usr/bin/pgbouncer /etc/pgbouncer/pgbouncer.ini
ExecReload=/usr/bin/kill -HUP $MAINPID
KillSignal=SIGINT
TimeoutSec=300
[Install]
WantedBy=multi-user.target
END
"""

# Only some builds of the unit have Restart=. Up to PostgreSQL 15, it runs the server under the name postmaster.
# The server of conda-forge does not notify systemd.
SERVER = r"""
bin=/usr/pgsql-$version/bin data=/var/lib/pgsql/$version/data
install -d -o postgres -g postgres -m 700 ${data%/*} $data
ln -sf $bin/{psql,createdb,createuser,dropdb,dropuser,pg_basebackup,pg_dump,pg_restore,vacuumdb} /usr/bin

cat >$bin/postgresql-$version-check-db-dir <<END
#!/bin/sh
test -f "\$1/PG_VERSION" && test -d "\$1/base"
END

cat >$bin/postgresql-$version-setup <<END
#!/bin/sh -e
test "\$1" = initdb
runuser -u postgres -- $bin/initdb -D $data -A scram-sha-256 --auth-local=peer --no-sync \$PGSETUP_INITDB_OPTIONS
sed -i "s/^#logging_collector = off/logging_collector = on/; s/^#log_filename = .*/log_filename = 'postgresql.log'/" \
    $data/postgresql.conf
echo "unix_socket_directories = '/var/run/postgresql, /tmp'" >>$data/postgresql.conf
install -d -o postgres -g postgres -m 700 $data/log
END
chmod +x $bin/postgresql-$version-*

ready=Type=notify
grep -q sd_notify $bin/postgres || ready="ExecStartPost=sh -c 'until $bin/pg_isready -q; do sleep 0.1; done'"
cat >/lib/systemd/system/postgresql-$version.service <<END
[Service]
$ready
User=postgres
Group=postgres
Environment=PGDATA=$data/
ExecStartPre=$bin/postgresql-$version-check-db-dir \${PGDATA}
ExecStart=$bin/$( ((version > 15)) && echo postgres || echo postmaster) -D \${PGDATA}
ExecReload=/bin/kill -HUP \$MAINPID
KillMode=mixed
KillSignal=SIGINT
Restart=on-failure
RestartSec=5s
TimeoutStartSec=infinity
TimeoutStopSec=1h
[Install]
WantedBy=multi-user.target
END
"""


class RpmMachine(Machine):
    """Its server has no data yet, and no unit is enabled."""

    def use(self, version: str) -> None:
        self.data = self.etc = f"/var/lib/pgsql/{version}/data"
        self.unit = f"postgresql-{version}"
        self.version, self.bin = version, f"/usr/pgsql-{version}/bin"
        self._home, self._log = "/var/lib/pgsql", f"{self.data}/log/postgresql.log"

    def _mount_releases(self, versions: list[str]) -> list[str]:
        moves = [f"mkdir -p usr/pgsql-{each}; mount --bind usr/lib/postgresql/{each} usr/pgsql-{each}"
                 for each in versions]
        return [*super()._mount_releases(versions), *moves, "mount -t tmpfs -o mode=755 tmpfs usr/lib/postgresql"]

    def _arrange_database(self, versions: list[str]) -> str:
        servers = "".join(f"version={version}{SERVER}" for version in versions)
        return WITHOUT_DEBIAN + (PGBOUNCER + servers if versions else "rm -r /usr/sbin/pgbouncer /etc/pgbouncer\n")
