#!/bin/sh
# Stands in for `npm … --global`. It unpacks skein's archive, and links only the named packages and skein's dependencies
# from $PACKAGES.
set -eu
root=$HOME/lib/node_modules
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
    ln -s "$PACKAGES/$name" $root/skein/node_modules/
  done
  for name; do ln -s "$PACKAGES/$name" $root/; done
  program=$root/skein/$(node -p "require('$root/skein/package.json').bin.skein")
  chmod +x "$program"
  ln -sf "$program" "$HOME/bin/skein"
  ;;
uninstall)
  rm "$HOME/bin/skein"
  for name; do rm -r "${root:?}/$name"; done
  ;;
*) exit 2 ;;
esac
