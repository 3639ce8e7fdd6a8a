# Three members with etcd's flags and TLS on one machine. See docs/operate/etcd-flags.md#with-docker-compose.
x-member: &member
  image: leasehold:0.8.0
  pull_policy: never
  # A member that hangs while exiting kills itself, which is impossible as process 1.
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-variables: &variables
  LEASEHOLD_DATA_DIR: /var/lib/leasehold/data
  LEASEHOLD_LISTEN_CLIENT_URLS: https://0.0.0.0:2379
  LEASEHOLD_LISTEN_PEER_URLS: https://0.0.0.0:2380
  LEASEHOLD_INITIAL_CLUSTER: n1=https://n1:2380,n2=https://n2:2380,n3=https://n3:2380
  LEASEHOLD_INITIAL_CLUSTER_TOKEN: leases
  LEASEHOLD_AUTO_COMPACTION_RETENTION: 1h
  LEASEHOLD_CERT_FILE: /etc/leasehold/members/server.crt
  LEASEHOLD_KEY_FILE: /etc/leasehold/members/server.key
  LEASEHOLD_TRUSTED_CA_FILE: /etc/leasehold/members/clients-ca.crt
  LEASEHOLD_PEER_CERT_FILE: /etc/leasehold/members/peer.crt
  LEASEHOLD_PEER_KEY_FILE: /etc/leasehold/members/peer.key
  LEASEHOLD_PEER_TRUSTED_CA_FILE: /etc/leasehold/members/members-ca.crt
  # For leasectl in the containers.
  ETCDCTL_ENDPOINTS: https://127.0.0.1:2379
  ETCDCTL_CACERT: /etc/leasehold/client/ca.crt
  ETCDCTL_CERT: /etc/leasehold/client/client.crt
  ETCDCTL_KEY: /etc/leasehold/client/client.key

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
  # Runs once, before the members.
  certificates:
    <<: *member
    profiles: [certificates]
    entrypoint: [leasectl, cert, --out=/etc/leasehold, "members=n1,n2,n3"]
    volumes: ["certificates:/etc/leasehold"]
  n1:
    <<: *running
    # Only one service builds the image, because concurrent builds of one tag can collide.
    build:
      context: ../..
      dockerfile: cluster/containers/Dockerfile
    environment:
      <<: *variables
      LEASEHOLD_NAME: n1
      LEASEHOLD_ADVERTISE_CLIENT_URLS: https://n1:2379
      LEASEHOLD_INITIAL_ADVERTISE_PEER_URLS: https://n1:2380
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["certificates:/etc/leasehold:ro", "n1:/var/lib/leasehold"]
  n2:
    <<: *running
    environment:
      <<: *variables
      LEASEHOLD_NAME: n2
      LEASEHOLD_ADVERTISE_CLIENT_URLS: https://n2:2379
      LEASEHOLD_INITIAL_ADVERTISE_PEER_URLS: https://n2:2380
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["certificates:/etc/leasehold:ro", "n2:/var/lib/leasehold"]
  n3:
    <<: *running
    environment:
      <<: *variables
      LEASEHOLD_NAME: n3
      LEASEHOLD_ADVERTISE_CLIENT_URLS: https://n3:2379
      LEASEHOLD_INITIAL_ADVERTISE_PEER_URLS: https://n3:2380
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["certificates:/etc/leasehold:ro", "n3:/var/lib/leasehold"]

volumes:
  certificates:
  n1:
  n2:
  n3:
