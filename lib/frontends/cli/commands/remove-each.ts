import { messageOf } from '../../../base/errors.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import type { CliSession } from '../session.js'

/**
 * Removes each item in turn. Continues after a failure, and throws the first failure at the end.
 * @param settle Waits until the removed items are gone.
 */
export async function removeEach(
  session: CliSession,
  refs: readonly string[],
  remove: (ref: string) => Promise<void>,
  settle: () => Promise<void> = async () => undefined,
): Promise<ExitCode> {
  const removed: string[] = []
  const failures: unknown[] = []
  for (const ref of refs) {
    try {
      await remove(ref)
      removed.push(ref)
    } catch (error) {
      if (session.signal.aborted) throw error
      failures.push(error)
    }
  }
  if (removed.length > 0) {
    await settle().catch((error: unknown) => {
      if (session.signal.aborted) throw error
      failures.push(error)
    })
  }
  if (failures.length > 0) {
    for (const ref of removed) session.output.print(`${ref} was removed`)
    for (const failure of failures.slice(1)) session.output.print(`✖ ${messageOf(failure)}`)
    throw failures[0]
  }
  session.output.value({ removed }, removed, removed)
  return exitCodes.done
}
