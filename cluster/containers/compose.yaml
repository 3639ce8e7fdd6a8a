# Three members with a cluster file on one machine. README.md has the commands.
x-member: &member
  image: leasehold:0.8.0
  pull_policy: never
  # A member that hangs while exiting kills itself, which is impossible as process 1.
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-variables: &variables
  LEASEHOLD_CLUSTER_FILE: /etc/leasehold/member.json
  LEASEHOLD_DATA_DIR: /var/lib/leasehold/data
  LEASEHOLD_AUTO_COMPACTION_RETENTION: 1h
  # leasectl, and so the health check, asks the container's own member.
  ETCDCTL_ENDPOINTS: https://127.0.0.1:2379

x-running: &running
  <<: *member
  restart: unless-stopped
  # A member finishes a repair of its data directory before it exits.
  stop_grace_period: 2m
  healthcheck:
    test: [CMD, leasectl, endpoint, health]
    interval: 20s
    timeout: 10s
    # A new member opens its client port only once it has caught up.
    start_period: 3m

services:
  # Runs once, before the members. Further flags, such as --rotate, change the files later.
  keys:
    <<: *member
    profiles: [keys]
    entrypoint: [leasehold, init, --out=/etc/leasehold, "--peers=n1=n1,n2=n2,n3=n3"]
    volumes: ["keys:/etc/leasehold"]
  n1:
    <<: *running
    # Only one service builds the image, because concurrent builds of one tag can collide.
    build:
      context: ../..
      dockerfile: cluster/containers/Dockerfile
    environment:
      <<: *variables
      LEASEHOLD_NAME: n1
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["keys:/etc/leasehold", "n1:/var/lib/leasehold"]
  n2:
    <<: *running
    environment:
      <<: *variables
      LEASEHOLD_NAME: n2
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["keys:/etc/leasehold", "n2:/var/lib/leasehold"]
  n3:
    <<: *running
    environment:
      <<: *variables
      LEASEHOLD_NAME: n3
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["keys:/etc/leasehold", "n3:/var/lib/leasehold"]

# The data volumes are those of compose.etcd-flags.yaml, so that its cluster can be converted.
volumes:
  # Members write member.json.founded here, which ends the file's right to found.
  keys:
    # Without this volume, Compose stops before it replaces any container, such as those of compose.etcd-flags.yaml.
    external: true
    name: ${COMPOSE_PROJECT_NAME}_keys
  n1:
  n2:
  n3:
