#!/usr/bin/env bash
# Unpacks Debian's RabbitMQ and Erlang into DIR, for the test of container reuse. Nothing is installed or started.
# The test looks in /usr/local/lib/skein-test-rabbitmq, or where SKEIN_TEST_RABBITMQ points.
set -euo pipefail
dir=$(realpath -m "${1:?usage: unpack-rabbitmq.sh DIR}")
[ ! -d "$dir" ] || exit 0
mkdir -p "$dir.part"
cd "$dir.part"
apt-get download -qq rabbitmq-server \
  erlang-{base,asn1,crypto,eldap,inets,mnesia,os-mon,parsetools,public-key,runtime-tools,ssl,syntax-tools,tools,xmerl}
for package in *.deb; do dpkg -x "$package" .; done
rm ./*.deb
mv "$dir.part" "$dir"
