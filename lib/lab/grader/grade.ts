/**
 * The entry point of the grader behind `skein lab check`, which tests a student's Raft implementation. A stage is one group of
 * scenarios, such as those for elections, run over a range of random seeds.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { killProcessGroup } from './end-group.js'
import type { StageJob } from './job.js'
import { graderLimits } from './limits.js'
import { failedWith, type RuleViolation, type StageRequest, type StageResult } from './report.js'

const program = new URL('./skein-grader.js', import.meta.url)
const hasGroups = process.platform !== 'win32'
/** Node's exit code after an abort on Windows, which has no signals. */
const abortCode = 134

/**
 * Runs each stage in a process of its own, and yields the results in order. Whatever the file does, every stage gets a result.
 * @param path The student's file, without symbolic links.
 * @throws The reason of `signal`.
 */
export async function* grade(path: string, requests: readonly StageRequest[], signal: AbortSignal): AsyncGenerator<StageResult> {
  let unloadable: StageResult | undefined
  for (const request of requests) {
    const result = unloadable ?? (await runJob({ ...request, path }, signal))
    // A failure without a seed happened before any run, so the later stages reuse it.
    if (result.failure?.seed === null) unloadable = result
    yield { ...result, stage: request.stage }
  }
}

async function runJob(job: StageJob, signal: AbortSignal): Promise<StageResult> {
  signal.throwIfAborted()
  // The environment is empty, because it may hold the teacher's keys and options for Node.
  const child = fork(program, [JSON.stringify(job)], {
    detached: hasGroups,
    env: {},
    execArgv: [],
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  })
  let result: StageResult | undefined
  child.once('message', (message) => {
    result = message as StageResult
  })
  const end = (): void => {
    if (child.pid !== undefined) killProcessGroup(child.pid)
  }
  signal.addEventListener('abort', end)
  // Windows leaves no group behind, and may reuse the pid at once.
  if (hasGroups) child.once('exit', end)
  try {
    const [code, signalName] = (await once(child, 'close')) as [number | null, string | null]
    signal.throwIfAborted()
    return result ?? failedWith(job.stage, causeOfDeath(code, signalName), job.seeds.from)
  } finally {
    signal.removeEventListener('abort', end)
  }
}

/** V8 aborts the whole process if a single allocation is far beyond the heap's limit. */
function causeOfDeath(code: number | null, signalName: string | null): RuleViolation {
  if (signalName === 'SIGABRT' || signalName === 'SIGTRAP' || signalName === 'SIGILL' || (!hasGroups && code === abortCode))
    return {
      property: 'memory',
      message: `Node has aborted, as it does when a value outgrows the ${graderLimits.heapMb} MB of the heap`,
    }
  return { property: 'exit', message: `the process has ended with ${signalName ?? `the exit code ${code}`}` }
}
