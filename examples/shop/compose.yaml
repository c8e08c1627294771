# web → app → db and cache
name: shop

services:
  web:
    image: nginx:1.28-alpine
    configs:
      - { source: nginx, target: /etc/nginx/conf.d/default.conf }
      - { source: page, target: /usr/share/nginx/html/index.html }
    depends_on:
      app: { condition: service_healthy }
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1/"]
      interval: 2s
      start_period: 10s
    deploy:
      replicas: 2
    x-skein-routes:
      - host: ${SHOP_HOST:-shop.localhost}
        port: 80

  app:
    image: ${SHOP_IMAGE:-shop}
    build: .
    expose: ["3000"]
    secrets: [db_password, receipt_key]
    depends_on:
      db: { condition: service_healthy }
      cache: { condition: service_healthy }
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:3000/healthz"]
      interval: 2s
      start_period: 12s
    deploy:
      replicas: 2
    x-skein-pre-deploy: [node, migrate.mjs]

  report:
    image: ${SHOP_IMAGE:-shop}
    command: [node, report.mjs]
    secrets: [db_password]
    depends_on:
      db: { condition: service_healthy }
    deploy:
      mode: replicated-job
      x-skein-schedule: "* * * * *"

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
      # Over TCP, because the temporary server of the first start answers on the socket.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, shop]
      interval: 2s
      start_period: 60s

  cache:
    image: redis:7-alpine
    command: [redis-server, --appendonly, "yes", --appendfsync, always]
    volumes:
      - ./data:/data
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 2s
      start_period: 10s

volumes:
  db-data:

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
