import { rejectOnWindows } from '../../base/windows.js'
import { playLive } from './demo/live.js'
import { playDemoScenario } from './demo/scenario.js'
import { exitCodes } from './exit-codes.js'

export interface DemoOptions {
  /** Play the scenario unattended and check it. */
  readonly script: boolean
  readonly format: 'text' | 'json'
  /** Keep the peers' directories. */
  readonly keep: boolean
}

/** `skein demo`: five real processes on loopback. Resolves with the exit code: 0 when every check held, 130 when told to stop, 1 otherwise. */
export async function runDemo({ script, format, keep }: DemoOptions): Promise<number> {
  rejectOnWindows('the demo') // its tasks are processes
  const cleanup = keep ? 'keep' : 'remove'
  if (!script) return await playLive(process.stdout, process.stdin, cleanup)
  const startedMs = performance.now()
  const stream = format === 'json' ? process.stderr : process.stdout
  const ending = new AbortController()
  // The demo owns its process: its five peers must not outlive it.
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(name, () => ending.abort(new Error(`interrupted by ${name}`)))
  const { checks, ms, requests } = await playDemoScenario(
    (text) => stream.write(`${((performance.now() - startedMs) / 1_000).toFixed(1).padStart(5)}s  ${text}\n`),
    cleanup,
    ending.signal,
  )
  const failed = checks.filter(({ ok }) => !ok)
  for (const { name, why } of failed) process.stderr.write(`check failed: ${name}: ${why}\n`)
  const counts = { passed: checks.length - failed.length, failed: failed.length }
  if (format === 'json') process.stdout.write(`${JSON.stringify({ checks: counts, ms, requests })}\n`)
  else process.stdout.write(`${counts.passed} checks passed, ${counts.failed} failed\n`)
  if (ending.signal.aborted) return exitCodes.interrupted
  return failed.length === 0 ? exitCodes.done : exitCodes.failed
}
