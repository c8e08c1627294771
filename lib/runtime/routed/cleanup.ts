/**
 * Removes the WireGuard device, routes and iptables rules that a node has for routed networks, on which containers reach each
 * other directly across nodes. It is a shell script, because it must also run after the peer has exited.
 */

import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import type { Socket } from 'node:net'
import { routedBridgePrefixOf } from '../../model/routed/network.js'
import { netToolsEnv, runNetTool } from '../drivers/net-tools.js'
import { hostNamesOf } from './rules.js'

const variables = 'device=$1 chain=$2 table=$3 bridges=$4 owner=$5'

/** wireguard-go exits when its device is deleted. Any part may be missing already. */
const removal = `
ip link delete "$device"
while ip rule del table "$table"; do :; done
ip rule del pref 101 iif "$device"
ip route flush table "$table"
iptables -w -t raw -D PREROUTING -j "$chain"
iptables -w -D INPUT -i "$device" -j "$chain"
for hook in FORWARD DOCKER-USER; do iptables -w -D $hook -j "$chain"; done
for each in raw filter; do iptables -w -t $each -F "$chain"; iptables -w -t $each -X "$chain"; done
exit 0`

/**
 * Waits until stdin closes, as it does when the peer exits, and then until no container is on a routed bridge. Exits early if the
 * next peer has taken over the device by changing its alias.
 */
const waiting = `
read _
while links=$(ip -o link); do
  case $(ip -o link show "$device") in *"alias $owner"*) ;; *" alias "*) exit ;; esac
  case $links in *" master $bridges"*) sleep 2 ;; *) break ;; esac
done`

export async function removeDevice(node: string): Promise<void> {
  await runNetTool('sh', shellArguments(node, removal))
}

/** A process that outlives the peer, even a killed one, and removes the device after the node's last routed container has ended. */
export interface CleanupProcess {
  /** The alias that the device must have. */
  readonly owner: string
  /** Begins the wait for the containers. */
  release(): void
  cancel(): void
}

export function startCleanupProcess(node: string): CleanupProcess {
  const owner = randomUUID()
  const child = spawn('sh', [...shellArguments(node, waiting + removal), owner], {
    env: netToolsEnv(),
    cwd: '/',
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  // Without this process, the device stays until the next start or `skein down`.
  child.on('error', () => undefined).unref()
  const input = (child.stdin as Socket | undefined)?.on('error', () => undefined).unref()
  return { owner, release: () => void input?.destroy(), cancel: () => void child.kill('SIGKILL') }
}

function shellArguments(node: string, script: string): readonly string[] {
  const { device, chain, table } = hostNamesOf(node)
  return ['-c', variables + script, 'skein-routes', device, chain, String(table), routedBridgePrefixOf(node)]
}
