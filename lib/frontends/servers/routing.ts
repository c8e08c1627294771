/**
 * Sets up WireGuard on a server for routed networks, on which each container's address works on every node. The peer's systemd
 * unit is unchanged, so nothing restarts.
 */
import { isSkeinError } from '../../base/errors.js'
import { ownMark } from '../../model/legacy-text/markers.js'
import { allNamespaces } from '../../model/tenants/namespace.js'
import type { Client } from '../../protocol/contract/cluster.js'
import type { InspectedServer } from './inspect.js'
import { writeFiles } from './install.js'
import type { RoutingWork } from './routing-plan.js'
import { serverPaths } from './unit.js'

export async function hasRoutedNetwork(client: Client): Promise<boolean> {
  const { items } = await client
    .namespace(allNamespaces)
    .networks.list()
    // A worker's join string may read only its own namespace.
    .catch((error: unknown) => (isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') ? client.networks.list() : Promise.reject(error)))
  return items.some(({ routed }) => routed)
}

/** Needs the peer's user to exist. The file is written last, so that the next run repeats an interrupted step. */
export async function enableWireGuard({ shell, info }: InspectedServer, { bootFile }: RoutingWork): Promise<void> {
  if (bootFile === serverPaths.wireGuardModule) {
    await shell.run('[ -d /sys/module/wireguard ] || modprobe wireguard')
    await writeFiles(shell, { [bootFile]: `${ownMark}\nwireguard\n` })
  }
  if (bootFile === serverPaths.wireGuardSockets) {
    // Not the unit's RuntimeDirectory, which systemd deletes when the peer stops: wireguard-go exits when its socket goes.
    const user = info.unit ? await shell.run('systemctl show -p User --value "$1"', { args: [info.unit.name] }) : 'skein'
    const input = `${ownMark}\nd /run/wireguard 0700 ${user.trim() || 'root'} - -\n`
    await shell.run('systemd-tmpfiles --create -', { input })
    await writeFiles(shell, { [bootFile]: input })
  }
}
