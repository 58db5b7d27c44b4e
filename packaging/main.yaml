# A cluster of a primary and two standbys, for `pgregent apply -f main.yaml`. All keys: reference/configuration.md.

cluster: main

nodes:
  - {name: pg1, host: 10.0.0.11}
  - {name: pg2, host: 10.0.0.12}
  - {name: pg3, host: 10.0.0.13}

durability:
  acks: 1 # Each commit waits for one standby.
  on_shortage: degrade # If no standby is left, commits go on without one after 30 s. `block`: they wait.

# The leader logs in through these poolers every few seconds, and checks that they lead to the primary.
frontends:
  - {name: pooler1, dsn: host=10.0.0.11 port=6432 user=pgregent dbname=postgres}
  - {name: pooler2, dsn: host=10.0.0.12 port=6432 user=pgregent dbname=postgres}
  - {name: pooler3, dsn: host=10.0.0.13 port=6432 user=pgregent dbname=postgres}
