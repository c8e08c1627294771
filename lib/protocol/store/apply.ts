/**
 * (tables, command) → outcome and changes. Pure and deterministic: replicas that apply the same commands stay equal byte for byte.
 * Source: Docker Swarm's task model.
 */

import { SkeinError } from '../../base/errors.js'
import type { CommandOutcome } from '../../model/command.js'
import { legacyDetail } from '../../model/legacy-text/errors.js'
import { levelOf } from '../../model/level.js'
import { type Op, operationOf, type StoreCommand } from './command.js'
import { StoreDraft } from './draft.js'
import { recordEvents } from './record-events.js'
import { addToAudit } from './resources/audit/ops.js'
import { withRequest } from './resources/counters/rows.js'
import { requestsRetained } from './resources/request/rows.js'
import type { Tables } from './tables.js'
import type { RecordChange } from './watch/changes.js'

export interface ApplyResult {
  readonly outcome: CommandOutcome
  /** One change per public object, for watchers. Empty if the command was refused or is a duplicate. */
  readonly changes: readonly RecordChange[]
}

/**
 * Applies one committed command atomically at raft index `index`. If an operation is refused, the outcome gives the reason.
 * A `requestId` among the last `requestsRetained` changes nothing: a retry gets the first outcome, and another request is rejected.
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
  remember(tables, command, outcome)
  return { outcome, changes }
}

export function tryApplyOps(draft: StoreDraft, ops: readonly Op[]): CommandOutcome {
  try {
    for (const op of ops) operationOf(op).apply(draft, op)
    const { version, result } = draft
    return result === undefined ? { ok: true, version } : { ok: true, version, result }
  } catch (error) {
    draft.undo()
    if (!(error instanceof SkeinError)) throw error
    return { ok: false, code: error.code, message: error.message, detail: error.detail }
  }
}

function remember(tables: Tables, { requestId: id, fingerprints }: StoreCommand, outcome: CommandOutcome): void {
  const { counters, cluster } = tables
  const stored = outcome.ok ? outcome : storedRejection(outcome, levelOf(cluster))
  const record = { id, outcome: stored, fingerprints, isRun: undefined }
  tables.write({ kind: 'request', key: counters.requests % requestsRetained, record })
  tables.write({ kind: 'counters', key: '', record: withRequest(counters) })
}

/** Managers of all releases at this level must store the same bytes. They may word messages differently, or know no reasons. */
function storedRejection({ code, message, detail }: Extract<CommandOutcome, { ok: false }>, level: number): CommandOutcome {
  return { ok: false, code, message: level < 2 ? message : '', detail: level < 7 ? legacyDetail(code, detail) : detail }
}
