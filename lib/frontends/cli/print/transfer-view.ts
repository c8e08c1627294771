/** Shows the progress of file and image uploads on stderr. */
import { formatMemory } from '../../../base/text/size-text.js'
import type { CliSession } from '../session.js'

/** A transfer that ends sooner shows only its result. */
const firstMs = 1_000
/** Logs of CI get fewer lines than a terminal. */
const everyMs = { terminal: 2_000, log: 10_000 }

export function transferView({ deps, output }: CliSession): (what: string, doneBytes: number, sizeBytes: number) => void {
  const dueAtMs = new Map<string, number>()
  return (what, doneBytes, sizeBytes) => {
    if (output.options.quiet) return
    const nowMs = deps.clock.now()
    const dueMs = dueAtMs.get(what)
    if (doneBytes >= sizeBytes) {
      dueAtMs.delete(what)
      output.quote(`${what}: ${formatMemory(sizeBytes)} sent`)
    } else if (dueMs === undefined) dueAtMs.set(what, nowMs + firstMs)
    else if (nowMs >= dueMs) {
      dueAtMs.set(what, nowMs + everyMs[deps.stderr.isTTY ? 'terminal' : 'log'])
      output.quote(
        `${what}: ${formatMemory(doneBytes)} of ${formatMemory(sizeBytes)} (${Math.floor((100 * doneBytes) / sizeBytes)} %)`,
      )
    }
  }
}
