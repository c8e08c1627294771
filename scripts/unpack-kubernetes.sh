#!/usr/bin/env bash
# Unpacks the programs of the tests' Kubernetes into DIR: Kubernetes and CoreDNS from conda-forge, etcd and the network plugins from
# Debian. Nothing is installed or started. The node uses the machine's containerd and runc.
# The tests look in /usr/local/lib/skein-test-kubernetes, or where SKEIN_TEST_KUBERNETES points.
set -euo pipefail
dir=$(realpath -m "${1:?usage: unpack-kubernetes.sh DIR}")
[ ! -x "$dir/cni/bridge" ] || exit 0

[ -x "$dir/bin/kubelet" ] ||
  micromamba create -q -y -p "$dir" -c conda-forge kubernetes-{server,node,client}=1.34 coredns >/dev/null

work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"
apt-get download -qq -o "APT::Sandbox::User=$(id -un)" etcd-server containernetworking-plugins
dpkg-deb --fsys-tarfile etcd-server_*.deb | tar -x -C "$dir/bin" --strip-components 3 ./usr/bin/etcd
dpkg-deb --fsys-tarfile containernetworking-plugins_*.deb | tar -x -C "$dir" --strip-components 3 ./usr/lib/cni
