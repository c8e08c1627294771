/** The type of a method's handler. Each file of handlers names its resource's methods, so a method without a handler does not compile. */

import type { DeployFence, StackWrite } from '../../../model/stacks/release.js'
import type { AuditFacts } from '../../../model/tenants/audit.js'
import type { Visibility } from '../../../model/tenants/namespace.js'
import type { AnyMethod, MethodParams, MethodResult, StreamMethod } from '../../../protocol/contract/control.js'
import type { Principal } from '../../../protocol/contract/principal.js'
import type { Op } from '../../../protocol/store/command.js'

/** What a handler knows about its call. `within(view, context)` has the objects that the call may see. */
export interface CallContext extends Visibility {
  readonly principal: Principal
  /** The cluster's admin calls, and names no single namespace. */
  readonly isClusterWide?: boolean
  /** Goes into each command of the call. */
  readonly audit?: AuditFacts | undefined
  /** Makes a retried write apply exactly once. */
  readonly requestId: string
  /** See `CommandHead.fingerprints`. */
  readonly fingerprints?: readonly number[]
  readonly deadlineMs: number
  readonly signal?: AbortSignal
  /** The call is a write of this deploy or removal. */
  readonly deploy?: DeployFence | StackWrite | undefined
  /** Set only by the leader itself: completes the command of a release's step. */
  readonly amend?: (ops: readonly Op[], requestId: string) => readonly Op[]
}

export interface StreamContext extends Visibility {
  readonly principal: Principal
  readonly signal: AbortSignal | undefined
}

export type Handlers<Methods extends AnyMethod> = {
  readonly [M in Methods]: M extends StreamMethod
    ? (params: MethodParams<M>, context: StreamContext) => AsyncIterable<MethodResult<M>>
    : (params: MethodParams<M>, context: CallContext) => Promise<MethodResult<M>>
}
