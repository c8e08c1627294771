/** Starts a node's proxy as a process, so that the app and the proxy share neither an event loop nor file descriptors. */
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { deferred } from '../base/deferred.js'
import { type Call, callOn, openChannel } from './channel.js'
import type { NodeProxy, PeerCalls, ProxyIdentity } from './proxy/node-proxy.js'

export interface StartedProxy {
  readonly call: Call<NodeProxy>
  /** Resolves with the reason when the proxy has ended. */
  readonly ended: Promise<string>
  /** Closes all its sockets at once. */
  kill(): void
}

/** Without this, glibc returns the read buffers to the kernel after each collection, and page faults double the cost of a byte. */
const allocatorSettings = { MALLOC_TRIM_THRESHOLD_: String(64 * 1024 * 1024) }

export function startProxy(identity: ProxyIdentity, peer: PeerCalls): StartedProxy {
  const program = findProgram()
  if (program === undefined) return startInProcess(identity, peer)
  // The app's preloads and inspector port are not for the proxy. Extra authorities would cost it 50 ms, and it verifies no server.
  const { NODE_OPTIONS: _, NODE_EXTRA_CA_CERTS: __, ...env } = process.env
  const child = spawn(process.execPath, [program, JSON.stringify(identity)], {
    env: { ...allocatorSettings, ...env },
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    serialization: 'advanced',
    windowsHide: true,
  })
  const ended = deferred<string>()
  child.on('error', (error) => ended.resolve(error.message))
  child.on('exit', (code, signal) => ended.resolve(signal ?? `exit code ${code}`))
  return { call: openChannel(child, () => peer), ended: ended.promise, kill: () => void child.kill('SIGKILL') }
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
  const call = callOn(() => proxy)
  const ended = deferred<string>()
  const end = (): void => ended.resolve('stopped')
  return { call, ended: ended.promise, kill: () => void call('stop').then(end, end) }
}
