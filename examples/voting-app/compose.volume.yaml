# Keeps the votes in a volume. This binds db to one node.
services:
  db:
    volumes: ["votes:/data"]
volumes:
  votes:
