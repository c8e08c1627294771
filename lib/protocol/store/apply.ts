/**
 * The step of the replicated state machine: applies one committed Raft command, a list of operations, to the in-memory tables
 * that hold the cluster's state. Every manager runs it, so it must be deterministic: the same commands give the same tables, byte
 * for byte. It also stores each outcome under its request id, so that a retried write applies only once.
 * Source: Docker Swarm's task model.
 */

import { SkeinError } from '../../base/errors.js'
import { supports } from '../../model/capabilities.js'
import type { CommandOutcome, RequestIdentity } from '../../model/command.js'
import { legacyDetail } from '../../model/legacy-text/errors.js'
import { levelOf } from '../../model/level.js'
import { type Op, operationOf, type StoreCommand } from './command.js'
import { StoreDraft } from './draft.js'
import { recordEvents } from './record-events.js'
import { addToAudit } from './resources/audit/ops.js'
import { withRequest } from './resources/counters/rows.js'
import { recordMarks } from './resources/release/marks.js'
import { requestsRetained } from './resources/request/rows.js'
import type { AppliedRequest } from './resources/request/runs.js'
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
  const applied = applyUnrecorded(tables, command, term)
  recordOutcome(tables, command, applied.outcome)
  return applied
}

/** Applies a command at `tables.version`. The caller detects a retry, and records the outcome. */
export function applyUnrecorded(tables: Tables, command: Omit<StoreCommand, 'requestId'>, term: number): ApplyResult {
  const draft = new StoreDraft(tables, tables.version, command, term)
  const outcome = tryApplyOps(draft, command.ops)
  const changes = draft.changes()
  if (outcome.ok) recordEvents(draft, command)
  if (outcome.ok && command.audit !== undefined) addToAudit(draft, command.audit)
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
export function recordOutcome(tables: Tables, { requestId: id, fingerprints }: RequestIdentity, outcome: CommandOutcome): void {
  const { counters, cluster } = tables
  const stored = outcome.ok ? outcome : storedRejection(outcome, levelOf(cluster))
  const record = { id, outcome: stored, fingerprints, isRun: undefined, results: undefined }
  tables.write({ kind: 'request', key: counters.requests % requestsRetained, record })
  tables.write({ kind: 'counters', key: '', record: withRequest(counters) })
}

/**
 * Stores the outcomes of consecutive writes in one row. It takes one position in the ring buffer for each write, so that batching
 * does not change how many writes are remembered. The row is at the last position, which is evicted last.
 */
export function recordRun(tables: Tables, record: AppliedRequest & { readonly fingerprints: readonly number[] }): void {
  const { counters } = tables
  const requests = counters.requests + record.fingerprints.length
  for (let each = counters.requests; each < requests; each++) {
    const key = each % requestsRetained
    if (tables.hasRequestAt(key)) tables.write({ kind: 'request', key, record: undefined })
  }
  tables.write({ kind: 'counters', key: '', record: { ...counters, requests } })
  tables.write({ kind: 'request', key: (requests - 1) % requestsRetained, record })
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
