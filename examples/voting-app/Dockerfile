ARG BASE=node:26-alpine
FROM ${BASE}
ARG SERVICE
WORKDIR /app
COPY serve.mjs ./
COPY ${SERVICE}.mjs main.mjs
CMD ["node", "main.mjs"]
