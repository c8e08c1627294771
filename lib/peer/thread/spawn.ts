/** Starts the worker thread in which skein runs with `thread: true`. The thread inherits only a few of the app's Node flags. */
import { existsSync } from 'node:fs'
import { MessageChannel, Worker } from 'node:worker_threads'
import { messageOf, SkeinError } from '../../base/errors.js'
import type { ThreadData, ThreadPorts } from './protocol.js'

const file = 'skein-thread.js'
/** Any other flag may run the app's code a second time, as `--import` does, or is refused in a worker. */
const inheritedFlags =
  /^--(?:preserve-symlinks|no-warnings|no-deprecation|dns-result-order=.*|experimental-(?:strip|transform)-types)$/

/** @throws {SkeinError} ERR_SKEIN_MODULE_MISSING, ERR_SKEIN_THREAD_FAILED */
export function spawnThread(data: Omit<ThreadData, 'ports' | 'nodeOptions'>): {
  readonly worker: Worker
  readonly ports: ThreadPorts
} {
  const program = `import(${JSON.stringify(findEntry())}).then(({ serve }) => serve())`
  const [calls, questions, urgent] = [new MessageChannel(), new MessageChannel(), new MessageChannel()]
  const ends = (end: 'port1' | 'port2') => ({ calls: calls[end], questions: questions[end], urgent: urgent[end] })
  const { NODE_OPTIONS: nodeOptions, ...env } = process.env
  const own = {
    // Yarn's Plug'n'Play finds packages only through its preloads.
    env: process.versions.pnp === undefined ? env : { ...process.env },
    execArgv: [...(nodeOptions?.split(' ') ?? []), ...process.execArgv].filter((flag) => inheritedFlags.test(flag)),
  }
  try {
    const worker = new Worker(program, {
      eval: true,
      name: 'skein',
      // Node does not notice when a socket closes a task's pipe. At the thread's exit it would close that file descriptor again,
      // although the app may have reused the number.
      trackUnmanagedFds: false,
      // A worker with flags of its own is free of the permission model. Without any, it has the app's, wherever those were set.
      ...(process.permission === undefined && own),
      workerData: { ...data, nodeOptions, ports: ends('port2') } satisfies ThreadData,
      transferList: Object.values(ends('port2')),
    })
    return { worker, ports: ends('port1') }
  } catch (cause) {
    throw threadDied(cause)
  }
}

export function threadDied(cause: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_THREAD_FAILED', `skein's thread has died: ${messageOf(cause)}`, { what: 'died' }, { cause })
}

function findEntry(): string {
  // A CommonJS bundle has no `import.meta.url`.
  const url = String(import.meta.url).replace(/[^/]*$/, file)
  if (url.startsWith('file:') && existsSync(new URL(url))) return url
  const message = `thread: skein is bundled without ${file}; keep skein out of the bundle, as with esbuild's --external:skein, or leave thread out`
  throw new SkeinError('ERR_SKEIN_MODULE_MISSING', message, { module: file })
}
