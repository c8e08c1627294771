FROM node:26-alpine
WORKDIR /app
COPY skein-0.11.0.tgz ./
RUN npm install --no-audit --no-fund ./skein-0.11.0.tgz
COPY counter.mjs ./
# A number, because Kubernetes cannot tell that a name is not root.
USER 1000
CMD ["node", "counter.mjs"]
