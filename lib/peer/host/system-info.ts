/** Reads this host's CPUs, memory, disk space and network addresses from the operating system. */
import { createHash } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { readFileSync, readlinkSync } from 'node:fs'
import { statfs } from 'node:fs/promises'
import { isIPv6 } from 'node:net'
import { cpus, hostname, networkInterfaces } from 'node:os'
import { writeQueueOf } from '../../base/storage/write-queue.js'
import type { InterfaceAddress } from '../../overlay/transport/index.js'
import { freeMemoryGauge, hostShare } from '../../runtime/drivers/host-share.js'

/** The port that `hostSourceTo` connects to. Any port would do, because nothing is sent. */
const discardPort = 9

export interface SystemInfo {
  readonly hostname: string
  readonly os: string
  readonly arch: string
  readonly pid: number
  readonly cpus: number
  readonly memoryBytes: number
}

/** Processors and memory are those that this process may use. */
export function thisHost(): SystemInfo {
  const { cpus, memoryBytes } = hostShare()
  return {
    hostname: hostname(),
    os: process.platform,
    arch: process.arch,
    pid: process.pid,
    cpus,
    memoryBytes,
  }
}

let knownHostId: string | undefined

/** Equal for processes that share a loopback interface. */
export function hostId(): string {
  knownHostId ??= createHash('sha256').update(networkNamespace()).digest('base64url').slice(0, 8)
  return knownHostId
}

function networkNamespace(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8') + readlinkSync('/proc/self/ns/net')
  } catch {
    return hostname() // not Linux
  }
}

const engineBridges = /^(?:docker0|docker_gwbridge|br-[0-9a-f]{12}|(?:cni-)?podman\d+)$/

/** Addresses this host has now. */
export function hostAddresses(): readonly InterfaceAddress[] {
  return Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses.map((address) => (engineBridges.test(name) ? { ...address, isEngineBridge: true } : address)),
  )
}

/** The local source address for packets to `host`; undefined if there is no route. Sends nothing. */
export async function hostSourceTo(host: string): Promise<string | undefined> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4')
  try {
    return await new Promise((resolve) => {
      // Use listeners: a callback to `connect` would be called for both success and failure.
      socket.once('error', () => resolve(undefined))
      socket.once('connect', () => resolve(socket.address().address))
      socket.connect(discardPort, host)
    })
  } finally {
    socket.close()
  }
}

/** Milliseconds of all CPUs since the host started. */
export function hostCpuTimes(): { readonly busy: number; readonly total: number } {
  let busy = 0
  let total = 0
  for (const { times } of cpus()) {
    const all = times.user + times.nice + times.sys + times.irq + times.idle
    total += all
    busy += all - times.idle
  }
  return { busy, total }
}

export const hostFreeMemory = freeMemoryGauge()

/** The space available to this user on the disk that holds `path`; undefined if unknown. */
export async function freeDiskBytes(path: string): Promise<number | undefined> {
  try {
    // On a hung network mount this blocks a thread, as a write does.
    const { bavail, bsize } = await writeQueueOf(path).run(() => statfs(path))
    return bavail * bsize
  } catch {
    return undefined // the path is gone (`DirGuard` reports that), or the file system reports no size
  }
}
