/**
 * Runs on a task's node. Connects a caller's stdin and output to a task with `attach`, as `docker run -i` does, and stops the
 * task if the caller disconnects. A unit is the driver's handle for the task.
 */
import { whenAborted } from '../../base/async/abort.js'
import { invokeCallback } from '../../base/user-code.js'
import type { ExecOptions } from '../../model/tasks/task-io.js'
import type { TaskRunner } from './task-runner.js'

/**
 * Relays input and output, and resolves with the task's exit code after all output. `signal` aborts when the caller disconnects.
 */
export async function attachToTask(runner: TaskRunner, { signal, input, onOutput }: ExecOptions): Promise<number> {
  const { attach, stopGraceMs } = runner.task.spec
  // True from the first piece of piped input until its end. Never set for a terminal, whose input is keystrokes and not a file
  // that could be truncated.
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
  // The task waits for this call before it starts. `relayed` resolves once all its output has been passed to `onOutput`.
  const { unit, relayed } = runner.attach({ input: input && fullInput(), onOutput })
  // On a disconnect, stop the task. With partial input it gets no grace period in which to act on that input. If the stop fails,
  // the runner tries again when the task is removed.
  whenAborted(signal, () => void invokeCallback('unit.stop', () => unit.stop(hasPartialInput ? 0 : stopGraceMs)).catch(() => {}))
  await relayed
  return (await unit.wait()).code
}
