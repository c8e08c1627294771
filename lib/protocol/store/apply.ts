/**
 * The step of the replicated state machine: applies one committed Raft command, a list of operations, to the in-memory tables
 * that hold the cluster's state. Every manager runs it, so it must be deterministic: the same commands give the same tables, byte
 * for byte. It also stores each outcome under its request id, so that a retried write applies only once.
 * Source: Docker Swarm's task model.
 */

import { SkeinError } from '../../base/errors.js'
import { supports } from '../../model/capabilities.js'
import type { CommandOutcome } from '../../model/command.js'
import { legacyDetail } from '../../model/legacy-text/errors.js'
import { levelOf } from '../../model/level.js'
import { type Op, operationOf, type StoreCommand } from './command.js'
import { StoreDraft } from './draft.js'
import { recordEvents } from './record-events.js'
import { addToAudit } from './resources/audit/ops.js'
import { withRequest } from './resources/counters/rows.js'
import { recordMarks } from './resources/release/marks.js'
import { requestsRetained } from './resources/request/rows.js'
import type { Tables } from './tables.js'
import type { RecordChange } from './watch/changes.js'

export interface ApplyResult {
  readonly outcome: CommandOutcome
  /** One change per public object, for watchers. Empty if the command was refused or is a duplicate. */
  readonly changes: readonly RecordChange[]
}

/**
 * Applies one committed command atomically at Raft index `index`. If an operation is refused, the outcome gives the reason. If
 * the `requestId` is among the last `requestsRetained`, nothing changes: a retry gets the first outcome, and a different request
 * that reuses the id is rejected.
 * @throws {SkeinBug} only when our own invariants are broken
 */
export function applyCommand(tables: Tables, command: StoreCommand, index: number, term = 0): ApplyResult {
  tables.version = index
  const known = tables.outcomeOf(command.requestId, command.fingerprints)
  if (known !== undefined) return { outcome: known, changes: [] }
  const draft = new StoreDraft(tables, index, command, term)
  const outcome = tryApplyOps(draft, command.ops)
  const changes = draft.changes()
  if (outcome.ok) recordEvents(draft, command)
  if (outcome.ok && command.audit !== undefined) addToAudit(draft, command.audit)
  recordOutcome(tables, command, outcome)
  return { outcome, changes }
}

/** Applies the operations in order. If one throws a `SkeinError`, rolls all of them back and returns it as the outcome. */
export function tryApplyOps(draft: StoreDraft, ops: readonly Op[]): CommandOutcome {
  try {
    for (const op of ops) operationOf(op).apply(draft, op)
    recordMarks(draft, ops)
    const { version, result } = draft
    return result === undefined ? { ok: true, version } : { ok: true, version, result }
  } catch (error) {
    draft.undo()
    if (!(error instanceof SkeinError)) throw error
    return { ok: false, code: error.code, message: error.message, detail: error.detail }
  }
}

/** Stores the outcome in the ring buffer of recent requests. */
function recordOutcome(tables: Tables, { requestId: id, fingerprints }: StoreCommand, outcome: CommandOutcome): void {
  const { counters, cluster } = tables
  const stored = outcome.ok ? outcome : storedRejection(outcome, levelOf(cluster))
  const record = { id, outcome: stored, fingerprints, isRun: undefined }
  tables.write({ kind: 'request', key: counters.requests % requestsRetained, record })
  tables.write({ kind: 'counters', key: '', record: withRequest(counters) })
}

/**
 * Drops the parts of an error that differ between releases, because all managers at one feature level must store the same bytes.
 * Messages may be worded differently, and older releases lack `detail.reason`.
 */
function storedRejection({ code, message, detail }: Extract<CommandOutcome, { ok: false }>, level: number): CommandOutcome {
  return {
    ok: false,
    code,
    message: supports(level, 'compactRejections') ? '' : message,
    detail: supports(level, 'reasonCodes') ? detail : legacyDetail(code, detail),
  }
}
