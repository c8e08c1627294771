/**
 * A helper process that cleans up after the chaos test, even if the test is killed. It reads `pid N` and `dir PATH` lines from
 * standard input. When the input closes, it kills those processes and removes those directories.
 */
import { rm } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { isRunning, readProcess } from '../../../lib/frontends/cli/demo/processes.js'

// Ignore signals, and exit only when standard input closes.
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, () => undefined)

const undo: (() => unknown)[] = []
for await (const line of createInterface({ input: process.stdin })) {
  const [, kind, name = ''] = /^(pid|dir) (.+)$/.exec(line) ?? []
  const found = kind === 'pid' ? readProcess(Number(name)) : undefined
  if (found !== undefined) undo.unshift(() => isRunning(found) && process.kill(found.pid, 'SIGKILL'))
  else if (kind === 'dir') undo.push(() => rm(name, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 }))
}
for (const action of undo) await action()
