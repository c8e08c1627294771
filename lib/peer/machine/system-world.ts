/** The world as a peer meets it: the real clock and chance, and this machine. */
import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { statfs } from 'node:fs/promises'
import { isIPv6 } from 'node:net'
import { cpus, hostname, networkInterfaces } from 'node:os'
import { machineShare } from '../../drivers/machine-share.js'
import type { InterfaceAddress } from '../../overlay/transport/index.js'

/** The same clock and chance that `skein/raft` uses alone; ids and secrets are made from it, so it must not be guessable. */
export { processClock as systemClock, processRandom as systemRandom } from '../../raft/system.js'

/** Any port would do. */
const discardPort = 9

export interface Machine {
  readonly hostname: string
  readonly os: string
  readonly arch: string
  readonly pid: number
  readonly cpus: number
  readonly memoryBytes: number
}

/** Processors and memory are those that this process may use. */
export function thisMachine(): Machine {
  const { cpus, memoryBytes } = machineShare()
  return {
    hostname: hostname(),
    os: process.platform,
    arch: process.arch,
    pid: process.pid,
    cpus,
    memoryBytes,
  }
}

/** Addresses this machine has now. */
export function thisMachinesAddresses(): readonly InterfaceAddress[] {
  return Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? [])
}

/** The address of this machine from which packets to that host would go; undefined: there is no way to it. Sends nothing. */
export async function thisMachinesSourceTo(host: string): Promise<string | undefined> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4')
  try {
    return await new Promise((resolve) => {
      // Listeners, no callback: that one would be called for both.
      socket.once('error', () => resolve(undefined))
      socket.once('connect', () => resolve(socket.address().address))
      socket.connect(discardPort, host)
    })
  } finally {
    socket.close()
  }
}

/** Milliseconds of all CPUs since the machine started. */
export function thisMachinesCpuTimes(): { readonly busy: number; readonly total: number } {
  let busy = 0
  let total = 0
  for (const { times } of cpus()) {
    const all = times.user + times.nice + times.sys + times.irq + times.idle
    total += all
    busy += all - times.idle
  }
  return { busy, total }
}

export function thisMachinesFreeMemory(): number {
  return machineShare().memoryFreeBytes
}

/** Of the disk with this path, as far as this user may fill it; undefined: the system does not say. */
export async function freeDiskBytes(path: string): Promise<number | undefined> {
  try {
    const { bavail, bsize } = await statfs(path)
    return bavail * bsize
  } catch {
    return undefined // the path is gone, which its own guard reports, or the file system knows no limits
  }
}

/** As the system's own resolver says it, with its hosts file. */
export async function systemLookup(host: string): Promise<readonly string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address)
}
