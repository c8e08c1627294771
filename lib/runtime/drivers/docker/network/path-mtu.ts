/** Finds the smallest MTU on this host's routes to other hosts, as wg-quick does. */

import { lookup } from 'node:dns/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { runNetTool } from '../../net-tools.js'

interface Route {
  readonly dev?: string
  readonly metrics?: readonly { readonly mtu?: number }[]
}

/** Hosts that are reached through a different link are rare among many. */
const hostsMax = 32
const lookUpMs = 1_000

/** Without a route to another host, the default route counts. Undefined if nothing is known. Never rejects. */
export async function pathMtuTo(hosts: readonly string[]): Promise<number | undefined> {
  const routeTo = async (host: string): Promise<readonly Route[]> => {
    const found = await Promise.race([lookup(host).catch(() => undefined), sleep(lookUpMs, undefined, { ref: false })])
    return found === undefined ? [] : await readIp<Route>('route', 'get', found.address)
  }
  const own = (await Promise.all(hosts.slice(0, hostsMax).map(routeTo))).flat().filter(({ dev }) => dev !== 'lo')
  const routes = own.length > 0 ? own : await readIp<Route>('route', 'show', 'default')
  const links = await readIp<{ readonly ifname: string; readonly mtu: number }>('link')
  const mtus = routes.flatMap(({ dev, metrics }) => metrics?.[0]?.mtu ?? links.find(({ ifname }) => ifname === dev)?.mtu ?? [])
  return mtus.length === 0 ? undefined : Math.min(...mtus)
}

function readIp<Row>(...command: readonly string[]): Promise<readonly Row[]> {
  return runNetTool('ip', ['-json', ...command])
    .then(JSON.parse)
    .catch(() => []) // not Linux, or no route
}
