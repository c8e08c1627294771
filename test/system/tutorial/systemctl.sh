#!/bin/sh
# Stands in for systemd, for one unit with its drop-ins: the user, groups, capabilities, directory, variables and commands.
set -eu
unit=/etc/systemd/system/$3.service
setting() { cat "$unit" "$unit".d/*.conf | sed -n "s/^$1=//p" | tail -n 1 | sed "s/%H/$(hostname)/"; }
user=$(setting User)
groups=$(getent group "$(setting SupplementaryGroups)" | cut -d: -f3)
capabilities=$(setting AmbientCapabilities | sed 's/CAP_/+/g' | tr 'A-Z ' 'a-z,')
variables=$(cat "$(setting EnvironmentFile | sed 's/^-//')" 2>/dev/null || true)
as_unit="env -i PATH=$PATH NODE_EXTRA_CA_CERTS=/run/software/acme.pem $variables
  setpriv --reuid=$user --regid=$user --groups=$groups --inh-caps=$capabilities --ambient-caps=$capabilities"
cd /

case "$1 $2" in
'enable --now')
  install -d -o "$user" -g "$user" "/var/lib/$(setting StateDirectory)"
  $as_unit $(setting ExecStart) >>/var/log/peer.log 2>&1 &
  echo $! >"/run/$3.pid"
  echo "Created symlink /etc/systemd/system/multi-user.target.wants/$3.service → $unit."
  ;;
'disable --now')
  kill "$(cat "/run/$3.pid")"
  tail --pid "$(cat "/run/$3.pid")" --sleep-interval 0.1 -f /dev/null
  $as_unit $(setting ExecStopPost) >>/var/log/peer.log 2>&1
  echo "Removed \"/etc/systemd/system/multi-user.target.wants/$3.service\"."
  ;;
*) exit 2 ;;
esac
