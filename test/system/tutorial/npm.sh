#!/bin/sh
# Stands in for `npm … --global`. It unpacks skein's archive, and links only the named packages and skein's dependencies.
set -eu
root=/usr/local/lib/node_modules
verb=$1
[ "$2" = --global ]
shift 2

case $verb in
root) echo $root ;;
install)
  mkdir -p $root/skein/node_modules
  tar xzf "$1" -C $root/skein --strip-components=1
  shift
  for name in $(node -p "Object.keys(require('$root/skein/package.json').dependencies).join(' ')"); do
    ln -s "/run/software/node_modules/$name" $root/skein/node_modules/
  done
  for name; do ln -s "/run/software/node_modules/$name" $root/; done
  program=$root/skein/$(node -p "require('$root/skein/package.json').bin.skein")
  chmod +x "$program"
  ln -s "$program" /usr/local/bin/skein
  ;;
uninstall)
  rm /usr/local/bin/skein
  for name; do rm -r "${root:?}/$name"; done
  ;;
*) exit 2 ;;
esac
