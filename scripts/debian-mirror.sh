#!/usr/bin/env bash
# Prints the Debian mirror of this machine's apt sources, for the scripts that get packages of another suite.
set -euo pipefail
# shellcheck disable=SC2016 # apt expands these names
mirror=$(apt-get indextargets --no-release-info --format '$(RELEASE) $(REPO_URI)' |
  awk -v suite="$(. /etc/os-release && echo "$VERSION_CODENAME")" '$1 == suite && $2 ~ /debian\/?$/ && !found++ { print $2 }')
[ -n "$mirror" ] || { echo "the apt sources of this machine name no mirror of Debian" >&2; exit 1; }
echo "$mirror"
