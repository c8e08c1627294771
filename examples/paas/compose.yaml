services:
  web:
    image: nginx:1.28-alpine
    x-skein-routes:
      - host: ${HOST}
        port: 80
