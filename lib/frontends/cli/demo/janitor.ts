/**
 * A separate process that cleans up if `skein demo` exits without doing so, for example after SIGKILL. It reads the peers' pids
 * from stdin. When stdin closes, it kills those that still run and removes the demo's directory, unless that is to be kept.
 */
import { rm } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { isRunning, type ProcessId, readProcess } from './processes.js'

const [dir, keep] = process.argv.slice(2)
const peers: ProcessId[] = []

// Ignore signals. The janitor exits only when its input ends.
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, () => undefined)

for await (const line of createInterface({ input: process.stdin })) {
  const found = readProcess(Number(line))
  if (found !== undefined) peers.push(found)
}
for (const peer of peers.filter(isRunning)) {
  try {
    process.kill(peer.pid, 'SIGKILL')
  } catch {
    // It has exited since the check.
  }
}
if (dir !== undefined && keep !== 'keep') await rm(dir, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 })
