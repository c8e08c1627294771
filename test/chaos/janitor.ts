/**
 * Cleans up when its parent is gone, however it went: reads lines `pid N` and `dir PATH` from standard input, and when that ends kills and
 * removes what they name.
 */
import { rm } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { isRunning, readProcess } from '../../lib/frontends/cli/demo/processes.js'

// Ignore signals, and exit only when standard input closes.
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, () => undefined)

const undo: (() => unknown)[] = []
for await (const line of createInterface({ input: process.stdin })) {
  const [kind, name = ''] = line.split(' ')
  const found = kind === 'pid' ? readProcess(Number(name)) : undefined
  if (found !== undefined) undo.unshift(() => isRunning(found) && process.kill(found.pid, 'SIGKILL'))
  else if (kind === 'dir') undo.push(() => rm(name, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 }))
}
for (const action of undo) await action()
