# Three nodes on one host, with a role and a database "app". See docs/containers.md.
name: pgregent

x-node: &node
  image: localhost/pgregent
  pull_policy: never
  environment:
    PGREGENT_PEERS: db1,db2,db3
    PGREGENT_SECRET_FILE: /run/secrets/cluster
    PGREGENT_APP_NAME: app
    PGREGENT_APP_PASSWORD_FILE: /run/secrets/app
  secrets: [cluster, app]
  restart: unless-stopped
  # A stop of the primary is a switchover, whose checkpoint can take longer than the default of 10 s.
  stop_grace_period: 3600s
  healthcheck:
    test: [CMD, pgregent-agent, --check-health]
    interval: 5s
    start_period: 1h # A new standby first copies the primary. So give `up --wait` a --wait-timeout.
  logging: {driver: json-file, options: {max-size: 50m, max-file: "5"}} # By default Docker keeps all of it.
  shm_size: 1g # For parallel queries.
  read_only: true
  tmpfs: ["/run:mode=1777", "/tmp:mode=1777"]
  cap_drop: [ALL]
  # Without it, Docker's seccomp profile denies pidfd_getfd(), by which the agent closes PgBouncer's connections to a
  # lost host. Docker gives it to no process, since none is root. Podman does, and the first process passes it to none.
  cap_add: [SYS_PTRACE]
  security_opt: ["no-new-privileges:true"]

# Port 6432 is PgBouncer's. Port 8432 is for the web page, while `pgregent ui` runs.
services:
  db1:
    <<: *node
    hostname: db1
    volumes: ["db1:/var/lib/pgregent"]
    ports: ["127.0.0.1:6431:6432", "127.0.0.1:8441:8432"]
  db2:
    <<: *node
    hostname: db2
    volumes: ["db2:/var/lib/pgregent"]
    ports: ["127.0.0.1:6432:6432", "127.0.0.1:8442:8432"]
  db3:
    <<: *node
    hostname: db3
    volumes: ["db3:/var/lib/pgregent"]
    ports: ["127.0.0.1:6433:6432", "127.0.0.1:8443:8432"]

volumes:
  db1:
  db2:
  db3:

secrets:
  cluster:
    file: secrets/cluster
    x-podman.relabel: z # For SELinux.
  app:
    file: secrets/app
    x-podman.relabel: z
