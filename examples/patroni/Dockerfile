FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends postgresql patroni python3-etcd etcd-server etcd-client \
 && rm -rf /var/lib/apt/lists/* \
 && install -d -o postgres -g postgres /data
COPY patroni.yml member.sh writer.sh /app/
ENV PATH=/usr/lib/postgresql/15/bin:$PATH
USER postgres
