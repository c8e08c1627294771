# vote → queue → worker → db → result
services:
  vote:
    image: ${REGISTRY:+${REGISTRY}/}voting-vote
    build: { context: ., args: { BASE: "${BASE:-node:26-alpine}", SERVICE: vote } }
    environment:
      OPTIONS: ${OPTIONS:-Tea,Coffee}
    ports: ["8080:80"]
    deploy: { replicas: 2 }
  queue:
    image: ${REGISTRY:+${REGISTRY}/}voting-queue
    build: { context: ., args: { BASE: "${BASE:-node:26-alpine}", SERVICE: queue } }
  worker:
    image: ${REGISTRY:+${REGISTRY}/}voting-worker
    build: { context: ., args: { BASE: "${BASE:-node:26-alpine}", SERVICE: worker } }
  db:
    image: ${REGISTRY:+${REGISTRY}/}voting-db
    build: { context: ., args: { BASE: "${BASE:-node:26-alpine}", SERVICE: db } }
  result:
    image: ${REGISTRY:+${REGISTRY}/}voting-result
    build: { context: ., args: { BASE: "${BASE:-node:26-alpine}", SERVICE: result } }
    ports: ["8081:80"]
