# member.sh adds each member's name, addresses and passwords.
scope: db
etcd3:
  hosts: etcd-1:2379,etcd-2:2379,etcd-3:2379
  use_proxies: true # keep using these names, even while one of them does not resolve
restapi:
  listen: 0.0.0.0:8008
postgresql:
  listen: 0.0.0.0:5432
  data_dir: /data/postgres
  pgpass: /tmp/pgpass
  basebackup:
    checkpoint: fast
  authentication:
    superuser: { username: postgres }
    replication: { username: replicator }
  parameters:
    unix_socket_directories: /tmp
  pg_hba:
    - local all all trust
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
bootstrap:
  initdb: [data-checksums, encoding: UTF8]
  dcs:
    # A replica takes over when the primary has not renewed its lease for ttl seconds.
    ttl: 24
    loop_wait: 2
    retry_timeout: 10
    # A commit is acknowledged only after a replica has it, and only that replica may take over.
    synchronous_mode: true
    synchronous_mode_strict: true
    postgresql:
      use_pg_rewind: true
