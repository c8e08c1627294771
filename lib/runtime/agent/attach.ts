/**
 * Runs on a task's node. Connects a caller's stdin and output to a task with `attach`, as `docker run -i` does, and stops the
 * task if the caller disconnects. A unit is the driver's handle for the task.
 */
import { whenAborted } from '../../base/async/abort.js'
import { invokeCallback } from '../../base/user-code.js'
import type { ExecOptions } from '../../model/tasks/task-io.js'
import type { TaskRunner } from './task-runner.js'

/** Resolves with the exit code after all output. */
export async function attachToTask(runner: TaskRunner, { signal, input, onOutput }: ExecOptions): Promise<number> {
  const { attach, stopGraceMs } = runner.task.spec
  let hasPartialInput = false
  /**
   * If the caller disconnects, the input stays open until the task has ended, so that the task cannot mistake truncated input for
   * complete input.
   */
  async function* fullInput() {
    for await (const item of input ?? []) {
      if (signal.aborted) break
      hasPartialInput = attach?.terminal === undefined
      yield item
    }
    if (signal.aborted) await unit.wait()
    hasPartialInput = false
  }
  const { unit, relayed } = runner.attach({ input: input && fullInput(), onOutput })
  // If this fails, the runner tries again when the job is removed.
  whenAborted(signal, () => void invokeCallback('unit.stop', () => unit.stop(hasPartialInput ? 0 : stopGraceMs)).catch(() => {}))
  await relayed
  return (await unit.wait()).code
}
