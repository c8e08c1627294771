/**
 * Reconnects to the proxy processes that earlier peers with the same data directory have left running. A proxy can outlive its
 * peer so that traffic keeps flowing, and listens on a Unix socket named after its pid.
 */
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { openChannel } from './channel.js'
import { HandleCarrier } from './handles.js'
import type { ProxyCalls, ProxyGreeting } from './proxy/lifetime.js'
import { SocketDir } from './socket-dir.js'
import { SocketPort } from './socket-port.js'
import type { StartedProxy } from './start-proxy.js'

export interface FoundProxy extends StartedProxy {
  readonly greeting: ProxyGreeting
}

/**
 * The same timeout as the peer's proxy watchdog. A proxy that is unresponsive for longer is frozen, and would keep its ports for
 * ever.
 */
const responseTimeoutMs = 15_000

/** The newest comes first. Removes the sockets of dead proxies, and kills frozen ones. @param local Serves a proxy's calls. */
export async function findProxies(dir: SocketDir, local: (pid: number) => object): Promise<readonly FoundProxy[]> {
  const found = await Promise.all(dir.pids().map((pid) => connectToProxy(dir.socketOf(pid), pid, local(pid))))
  return found.flatMap((each) => each ?? []).sort((a, b) => Number(b.greeting.startedAt - a.greeting.startedAt))
}

/** Finds the running proxies of a stopped peer. `end` stops them gracefully, and `leave` disconnects and leaves them running. */
export async function persistentProxiesOf(
  peerDir: string,
): Promise<{ readonly count: number; end(): Promise<void>; leave(): void }> {
  const dir = SocketDir.open(peerDir)
  const found = dir === undefined ? [] : await findProxies(dir, () => ({})).finally(() => dir.close())
  const end = async ({ call, ended }: FoundProxy): Promise<void> => {
    await call('end').catch(() => undefined) // it has ended with its last container
    await ended
  }
  const leave = (): void => {
    for (const proxy of found) proxy.leave()
  }
  return { count: found.length, end: async () => void (await Promise.all(found.map(end))), leave }
}

async function connectToProxy(path: string, pid: number, local: object): Promise<FoundProxy | undefined> {
  const carrier = HandleCarrier.connect(path)
  try {
    await once(carrier.socket, 'connect')
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code !== 'ECONNREFUSED' && code !== 'ENOENT' && code !== 'ECONNRESET') throw error
    rmSync(path, { force: true })
    return undefined
  }
  const port = new SocketPort(carrier)
  const call = openChannel<ProxyCalls>(port, () => local)
  const ended = once(port, 'disconnect').then(() => 'its socket has closed')
  const kill = (): void => {
    if (!killProxy(pid)) port.disconnect()
  }
  const over = new AbortController()
  sleep(responseTimeoutMs, undefined, { signal: over.signal }).then(kill, () => undefined)
  const greeting = await call('greet').catch(() => undefined) // the proxy has ended meanwhile
  over.abort()
  return greeting && { greeting, pid, call, ended, kill, leave: () => port.disconnect() }
}

/**
 * Checks the command line first: the pid may belong to another process if the proxy has exited, or runs in another PID namespace.
 */
function killProxy(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('skein-proxy.js\0') && process.kill(pid, 'SIGKILL')
  } catch {
    return false
  }
}
