"""Steps that the tests of several guides share."""

# Makes a host a standby of db1 as an operator would, before pgregent is set up.
STANDBY = """
systemctl stop {unit}
rm -r {data}
cd /
runuser -u postgres -- pg_basebackup -d 'host=10.0.0.11 user=shipper password=secret' -D {data} -R -c fast --no-sync
systemctl start {unit}
"""


def shell(variables):
    """Returns a function that pastes a block into a root shell which has the guide's @variables."""
    return lambda machine, block: machine.run(variables + block)


def switch_over(site, machine):
    site.wait_healthy(can_fail_over=True)
    site.make_primary(machine)
    site.wait_healthy(can_fail_over=True)


def check_logins(site):
    """Each node still streams as `init` and `join` had arranged, and would after a switchover."""
    for machine in site.machines:
        conninfo = machine.value("SHOW primary_conninfo").replace("'", "")
        for option in ("pgregent_replicator", "verify-full", "channel_binding=require", "wal_sender_timeout=1min"):
            assert option in conninfo, machine.name
