/**
 * Records calls in the audit trail, on every manager. A change's entry is stored by the same Raft command as the change. Methods
 * with the policy `always` are recorded before they run, and rejections afterwards.
 */
import { nanoid } from 'nanoid'
import type { AuditFacts } from '../../../model/tenants/audit.js'
import type { StreamHead } from '../../../protocol/contract/call.js'
import { type AnyMethod, traitsOf } from '../../../protocol/contract/control.js'
import type { Principal } from '../../../protocol/contract/principal.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { auditingOf, describeCall, describeRejection } from './describe.js'
import { type RejectionDeps, RejectionRecorder } from './rejections.js'

export interface AuditorDeps extends RejectionDeps {
  view(): StoreView
}

interface Caller {
  readonly principal: Principal
  readonly namespace: string
  readonly signal?: AbortSignal | undefined
  readonly deadlineMs?: number
}

export class Auditor {
  readonly #deps: AuditorDeps
  readonly #rejections: RejectionRecorder

  constructor(deps: AuditorDeps) {
    this.#deps = deps
    this.#rejections = new RejectionRecorder(deps)
  }

  /** The entry that the call's commands carry. A node that drains itself leaves an event, and no entry. */
  entryOfChange(method: AnyMethod, params: unknown, { principal, namespace }: Caller): AuditFacts | undefined {
    if (auditingOf(method, params) !== 'changes' || principal.node !== undefined) return undefined
    const { auditedIn } = traitsOf(method)
    const where = auditedIn === undefined ? namespace : String((params as Record<string, unknown>)[auditedIn])
    return describeCall(this.#deps.view(), method, params, principal, where)
  }

  /** Stores the entry of a method that is `always` recorded. If that fails, the call must not begin. Undefined for other methods. */
  before(
    method: AnyMethod,
    params: unknown,
    { principal, namespace, signal, deadlineMs = 10_000 }: Caller,
  ): Promise<unknown> | undefined {
    if (auditingOf(method, params) !== 'always') return undefined
    const entries = [describeCall(this.#deps.view(), method, params, principal, namespace)]
    return this.#deps.control.call('audit.report', { entries }, { requestId: nanoid(), deadlineMs, ...(signal && { signal }) })
  }

  /** Records a call's error, if it is a refusal. Never rejects. */
  async failed(
    method: AnyMethod,
    params: unknown,
    head: StreamHead & { readonly principal: Principal },
    error: unknown,
  ): Promise<void> {
    const fields = describeRejection(this.#deps.view(), method, params, head, error)
    if (fields !== undefined) await this.recordRejection(fields)
  }

  /** Never rejects. */
  async recordRejection(fields: AuditFacts): Promise<void> {
    await this.#rejections.add(fields)
  }

  stop(): void {
    this.#rejections.stop()
  }
}
