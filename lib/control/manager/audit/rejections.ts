/**
 * Writes the calls that this manager has rejected to the audit trail. They are batched in rounds, so only one small Raft command
 * is in flight however many calls are rejected.
 */
import { nanoid } from 'nanoid'
import type { Clock } from '../../../base/clock.js'
import { messageOf } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { pause, settlesWithin } from '../../../base/pause.js'
import type { AuditFacts } from '../../../model/tenants/audit.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { ControlCaller } from '../../../protocol/contract/control.js'

export interface RejectionDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly control: Pick<ControlCaller, 'call'>
}

/** The pause between two commands. A shorter one lets a flood of rejections take more of the leader's disk. */
const roundMs = 50
/** A refused call waits this long for its entry. Without a quorum, a longer wait would only delay the error. */
const waitMs = 250
const reportWithinMs = 30_000
/** Different rejections of one caller in a round, and callers in a round. Any further rejections are only counted. */
const entriesPerCaller = 10
const callersMax = 50

interface Round {
  /** By caller, then by entry. */
  readonly callers: Map<string, Map<string, AuditFacts>>
  readonly recorded: PromiseWithResolvers<void>
}

export class RejectionRecorder {
  readonly #deps: RejectionDeps
  readonly #stopping = new AbortController()
  #next: Round | undefined
  #isReporting = false

  constructor(deps: RejectionDeps) {
    this.#deps = deps
  }

  /** Resolves when the entry is in the trail, or a moment later if that takes long. Never rejects. */
  async add(fields: AuditFacts): Promise<void> {
    if (this.#stopping.signal.aborted) return
    this.#next ??= { callers: new Map(), recorded: Promise.withResolvers<void>() }
    const { callers, recorded } = this.#next
    gather(callers, fields)
    if (!this.#isReporting) void this.#report()
    await settlesWithin(recorded.promise, this.#deps.clock, waitMs)
  }

  stop(): void {
    this.#stopping.abort()
  }

  async #report(): Promise<void> {
    const { clock, control, logger } = this.#deps
    const { signal } = this.#stopping
    this.#isReporting = true
    for (let round = this.#next; round !== undefined; round = this.#next) {
      this.#next = undefined
      const entries = [...round.callers.values()].flatMap((own) => [...own.values()])
      await control
        .call('audit.report', { entries }, { requestId: nanoid(), deadlineMs: reportWithinMs, signal })
        .catch((error: unknown) => {
          if (!signal.aborted)
            logger.warn({ entries, error: messageOf(error) }, 'refused calls could not be added to the audit trail')
        })
      round.recorded.resolve()
      await pause(clock, roundMs, signal)
    }
    this.#isReporting = false
  }
}

/**
 * Adds a rejection to the batch. Identical ones share an entry with a count. Beyond `entriesPerCaller` only the caller is kept,
 * and beyond `callersMax` only the count.
 */
function gather(callers: Round['callers'], fields: AuditFacts): void {
  const isCrowded = callers.size >= callersMax && !callers.has(fields.by)
  const [by, from, where] = isCrowded ? ['other callers', '', undefined] : [fields.by, fields.from, inNamespace(fields.namespace)]
  const own = callers.get(by) ?? new Map<string, AuditFacts>()
  const isSummed = isCrowded || (own.size >= entriesPerCaller && !own.has(JSON.stringify(fields)))
  const key = isSummed ? '' : JSON.stringify(fields)
  const was = own.get(key)
  const entry = isSummed ? { by, from, action: 'other calls', name: '', detail: '', error: fields.error ?? '', ...where } : fields
  callers.set(by, own.set(key, was === undefined ? entry : { ...was, count: (was.count ?? 1) + 1 }))
}
