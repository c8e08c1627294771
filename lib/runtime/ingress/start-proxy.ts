/** Starts a node's proxy as a process, so that the app and the proxy share neither an event loop nor file descriptors. */
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { hostShare } from '../drivers/host-share.js'
import { callOn, type IpcPort, openChannel, type RemoteCall } from './channel.js'
import { heapFlagsFor } from './heap-flags.js'
import type { ProxyCalls } from './proxy/lifetime.js'
import type { PeerCalls, ProxyIdentity } from './proxy/node-proxy.js'

export interface StartedProxy {
  /** Undefined for a proxy in this process, which answers only the calls of `NodeProxy`. */
  readonly pid: number | undefined
  readonly call: RemoteCall<ProxyCalls>
  /** Resolves with the reason when the proxy has ended, or was left. */
  readonly ended: Promise<string>
  /** Closes all its sockets at once. */
  kill(): void
  /** Disconnects, so that a persistent proxy keeps running without this peer. */
  leave(): void
}

/** Without this, glibc returns the read buffers to the kernel after each collection, and page faults double the cost of a byte. */
const allocatorSettings = { MALLOC_TRIM_THRESHOLD_: String(64 * 1024 * 1024) }
/** Chosen at the first start, because the choice runs a process. */
let heapFlags: readonly string[] | undefined

/** With `isKept`, the process is detached so that it can outlive the peer. */
export function startProxy(identity: ProxyIdentity, peer: PeerCalls, { isKept = false } = {}): StartedProxy {
  const program = findProgram()
  if (program === undefined) return startInProcess(identity, peer)
  // The app's preloads and inspector port are not for the proxy. Loading extra CA certificates would cost it 50 ms, so their path
  // is passed in another variable, which forward auth reads when needed.
  const { NODE_OPTIONS: _, NODE_EXTRA_CA_CERTS: authorities, ...env } = process.env
  heapFlags ??= heapFlagsFor(process.execPath, hostShare().memoryBytes)
  const child = spawn(process.execPath, [...heapFlags, program, JSON.stringify(identity)], {
    env: { ...allocatorSettings, ...env, SKEIN_PROXY_CA_CERTS: authorities },
    stdio: ['ignore', 'ignore', isKept ? 'ignore' : 'inherit', 'ipc'],
    detached: isKept,
    serialization: 'advanced',
    windowsHide: true,
  })
  const ended = Promise.withResolvers<string>()
  child.on('error', (error) => ended.resolve(error.message))
  child.on('exit', (code, signal) => ended.resolve(signal ?? `exit code ${code}`))
  const leave = (): void => {
    if (child.connected) child.disconnect()
    child.unref()
    ended.resolve('left running')
  }
  const call = openChannel<ProxyCalls>(child as IpcPort, () => peer)
  return { pid: child.pid, call, ended: ended.promise, kill: () => void child.kill('SIGKILL'), leave }
}

/**
 * Identifies the proxy that this peer would start: its program, its Node, its settings and its rights. An installation over the
 * same path changes the program's times. Undefined if no proxy can outlive this peer.
 */
export function buildOf(identity: ProxyIdentity): string | undefined {
  const program = findProgram()
  if (program === undefined || process.platform !== 'linux') return undefined
  const rights = readFileSync('/proc/self/status', 'latin1').match(/^(?:Uid|Groups|CapEff|CapAmb):.*/gm)
  const parts = [program, statSync(program).ctimeMs, process.version, identity, rights, process.env.NODE_EXTRA_CA_CERTS]
  return createHash('sha256').update(JSON.stringify(parts)).update(readFileSync(program)).digest('hex')
}

/** Whether a process still runs a shared library that an update has replaced, and so lacks its security fixes. */
export function hasDeletedLibraries(pid: number | undefined): boolean {
  try {
    return /\.so[.\d]* \(deleted\)$/m.test(readFileSync(`/proc/${pid}/maps`, 'latin1'))
  } catch {
    return false // it has exited, or is in another PID namespace
  }
}

/** An app that is bundled into one file has no such program beside it. */
function findProgram(): string | undefined {
  try {
    const path = fileURLToPath(import.meta.url).replace(/[^\\/]*$/, 'skein-proxy.js')
    return existsSync(path) ? path : undefined
  } catch {
    return undefined // a CommonJS bundle has no `import.meta.url`
  }
}

function startInProcess(identity: ProxyIdentity, peer: PeerCalls): StartedProxy {
  peer.warn({}, 'skein is bundled without skein-proxy.js, so the proxy shares the event loop of this app')
  const callPeer = callOn(() => peer)
  const proxy = import('./proxy/node-proxy.js').then(({ NodeProxy }) => new NodeProxy(identity, callPeer))
  const call = callOn(() => proxy as Promise<ProxyCalls>)
  const ended = Promise.withResolvers<string>()
  const end = (): void => ended.resolve('stopped')
  const kill = (): void => void call('stop').then(end, end)
  return { pid: undefined, call, ended: ended.promise, kill, leave: kill }
}
