# The shop for `docker stack deploy`, which builds nothing and has no dependencies, routes or schedules.
version: "3.8"

services:
  web:
    image: nginx:1.28-alpine
    configs:
      - { source: nginx, target: /etc/nginx/conf.d/default.conf }
      - { source: page, target: /usr/share/nginx/html/index.html }
    ports: ["${SHOP_PORT:-80}:80"]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1/"]
      interval: 2s
      start_period: 10s
    deploy:
      replicas: 2
      restart_policy: { delay: 1s }

  app:
    image: ${SHOP_IMAGE:-shop}
    secrets: [db_password, receipt_key]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:3000/healthz"]
      interval: 2s
      start_period: 12s
    deploy:
      replicas: 2
      update_config: { order: start-first, failure_action: rollback }
      rollback_config: { order: start-first }

  report:
    image: ${SHOP_IMAGE:-shop}
    # Migrates as soon as the database answers, and then reports every minute.
    command: [sh, -c, "until node migrate.mjs; do sleep 1; done; while sleep 60; do node report.mjs; done"]
    init: true
    secrets: [db_password]

  db:
    image: postgres:17-alpine
    environment:
      POSTGRES_USER: shop
      POSTGRES_DB: shop
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes:
      - db-data:/var/lib/postgresql/data
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, shop]
      interval: 2s
      start_period: 60s

  cache:
    image: redis:7-alpine
    command: [redis-server, --appendonly, "yes", --appendfsync, always]
    volumes:
      - carts:/data
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 2s
      start_period: 10s

volumes:
  db-data:
  carts:

configs:
  nginx:
    file: ./nginx.conf
  page:
    file: ./index.html

secrets:
  db_password:
    file: ./secrets/db_password
  receipt_key:
    file: ./secrets/receipt_key
