# The controller c1: /etc/pgregent/pgregent.yaml on the first of three hosts. All keys: reference/configuration.md.

name: c1
data_dir: /var/lib/pgregent/record
peer: {listen: 10.0.0.11:7431}
api: {listen: 10.0.0.11:7432}

controllers: # The same on every controller.
  - {name: c1, peer: 10.0.0.11:7431, api: 10.0.0.11:7432}
  - {name: c2, peer: 10.0.0.12:7431, api: 10.0.0.12:7432}
  - {name: c3, peer: 10.0.0.13:7431, api: 10.0.0.13:7432}

tls: {ca: tls/ca.crt, cert: tls/c1.crt, key: tls/c1.key}
postgres: {passfile: pgpass}

hooks:
  # Sends clients to the new primary. Each controller runs it for the PgBouncer on its own host.
  - name: pgbouncer
    command: /usr/lib/pgregent/hooks/pgbouncer
    events: [check, pause, switch, resume, replicas]
    run_on: every
    env:
      PGBOUNCER_ADMIN: host=127.0.0.1 port=6432 user=pgregent dbname=pgbouncer passfile=/etc/pgregent/pgpass
      PGBOUNCER_INI: /etc/pgbouncer/pgregent/databases.ini

# Stop, start, rewind and clone PostgreSQL through pgregent-agent on each server's host.
agents: {enabled: true}
