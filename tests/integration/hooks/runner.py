"""A shipped hook by itself, with a test in the controller's place."""


def run(host, hook, event, epoch, primary, **variables):
    """@hook, an entry of pgregent.yaml, as the runner starts it on @host."""
    environment = {
        "PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LANG": "C",
        "PGREGENT_EVENT": event, "PGREGENT_CLUSTER": "main", "PGREGENT_EPOCH": epoch, "PGREGENT_DEADLINE_MS": 60000,
        "PGREGENT_PRIMARY_NAME": primary.name, "PGREGENT_PRIMARY_HOST": primary.address, "PGREGENT_PRIMARY_PORT": 5432,
        **hook["env"], **variables}
    done = host.run([hook["command"]], env={name: str(value) for name, value in environment.items()}, cwd="/",
                    start_new_session=True, timeout=120)
    print(f"{event} e{epoch}: {done.returncode} {done.stdout}{done.stderr}")  # Shown when a test fails.
    return done.returncode
