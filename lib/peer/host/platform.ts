/**
 * Reads the facts about a peer's host that `skein doctor` checks: the Node.js version, and the MTUs of the host's uplink and of
 * Docker's bridges.
 */
import { readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import type { Clock } from '../../base/clock.js'
import { loadPeriodMs, type OwnHealth } from '../../protocol/contract/peers/worker-rows.js'

type Platform = Pick<OwnHealth, 'nodeVersion' | 'mtu'>

/** Returns a reader that caches its result for one load report interval. */
export function platformReader(clock: Pick<Clock, 'now'>): () => Platform {
  let last: { readonly atMs: number; readonly platform: Platform } | undefined
  return () => {
    if (last === undefined || clock.now() - last.atMs >= loadPeriodMs) {
      const { node, bun, deno } = process.versions
      const mtu = readMtu()
      // Bun and Deno report the Node version that they imitate.
      last = { atMs: clock.now(), platform: { ...(!bun && !deno && { nodeVersion: node }), ...(mtu && { mtu }) } }
    }
    return last.platform
  }
}

/** Node lists only interfaces with a carrier, so a bridge counts only while a container is attached to it. */
export function readMtu(
  interfaces = () => Object.keys(networkInterfaces()),
  read = (path: string) => readFileSync(path, 'latin1'),
): Platform['mtu'] {
  try {
    const bridges = interfaces().filter((name) => /^(?:docker0|br-[\da-f]{12})$/.test(name))
    if (bridges.length === 0) return undefined
    // The destination and the mask of a default route are zero. The kernel lists the preferred route first.
    const uplink = /^(\S+)\t0{8}(?:\t\S+){5}\t0{8}\t/m.exec(read('/proc/net/route'))?.[1]
    const mtuOf = (name: string) => Number(read(`/sys/class/net/${name}/mtu`))
    return uplink === undefined ? undefined : { host: mtuOf(uplink), containers: Math.max(...bridges.map(mtuOf)) }
  } catch {
    return undefined // not Linux, or an interface has just been removed
  }
}
