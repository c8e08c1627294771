x-image: &image
  build: .
  image: patroni-example
  init: true

x-one-per-host: &one-per-host
  replicas: 3
  endpoint_mode: dnsrr
  placement: { max_replicas_per_node: 1 }

services:
  etcd:
    <<: *image
    command: etcd
    hostname: etcd-{{.Task.Slot}}
    environment:
      ETCD_NAME: etcd-{{.Task.Slot}}
      ETCD_DATA_DIR: /data/etcd
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd-{{.Task.Slot}}:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd-{{.Task.Slot}}:2379
      ETCD_INITIAL_CLUSTER: etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
    volumes: [etcd:/data]
    networks: [consensus]
    healthcheck: { test: [CMD, etcdctl, endpoint, health], interval: 10s, retries: 30, start_period: 2m }
    deploy: *one-per-host

  db:
    <<: *image
    command: sh /app/member.sh
    hostname: db-{{.Task.Slot}}
    secrets: [db_password]
    volumes: [db:/data]
    networks: [default, consensus]
    stop_grace_period: 1m
    # A new replica first copies the database. Raise start_period for a large one.
    healthcheck: { test: [CMD, pg_isready, -h, 127.0.0.1], interval: 10s, retries: 30, start_period: 10m }
    deploy: *one-per-host

  writer:
    <<: *image
    command: sh /app/writer.sh
    secrets: [db_password]
    deploy: { mode: global }

networks:
  default:
    x-skein-routed: true
  # etcd has no password, so only the database members may reach it.
  consensus:
    x-skein-routed: true
    internal: true

# Each member has its own volume, and stays on the host that has it.
volumes:
  etcd:
    name: patroni-etcd-{{.Task.Slot}}
  db:
    name: patroni-db-{{.Task.Slot}}

secrets:
  db_password:
    environment: DB_PASSWORD
