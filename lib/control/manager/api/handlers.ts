/** The type of a method's handler. Each file of handlers names its resource's methods, so a method without a handler does not compile. */

import type { DeployFence, StackWrite } from '../../../model/stacks/release.js'
import type { AuditFacts } from '../../../model/tenants/audit.js'
import type { Visibility } from '../../../model/tenants/namespace.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import type { AnyMethod, MethodParams, MethodResult, StreamMethod } from '../../../protocol/contract/control.js'
import type { Principal } from '../../../protocol/contract/principal.js'
import type { Op } from '../../../protocol/store/command.js'

/** What a handler knows about its call. `namespaceView(view, context)` returns the objects that the call may see. */
export interface CallContext extends Visibility {
  readonly principal: Principal
  /** True if a cluster admin makes the call without selecting one namespace. */
  readonly isClusterWide?: boolean
  /** The audit entry, which is attached to each Raft command of the call. */
  readonly audit?: AuditFacts | undefined
  /** Makes a retried write apply exactly once. */
  readonly requestId: string
  /** Digests of the call's method and target. The store rejects a request id that is reused with others. */
  readonly fingerprints?: readonly number[]
  readonly deadlineMs: number
  readonly signal?: AbortSignal
  /** Set if the call is one of the writes of this stack deploy or removal. */
  readonly deploy?: DeployFence | StackWrite | undefined
  /**
   * Set only when the leader itself executes a step of a stack deploy. It adds to the step's operations before they are
   * submitted.
   */
  readonly amend?: (ops: readonly Op[], requestId: string) => readonly Op[]
  readonly witness?: CallHead['witness']
  /** Set if a follower answers the read. */
  readonly onFollower?: FollowerRead | undefined
}

export interface FollowerRead {
  /** False until the follower has applied a command of the present leader. Its own clock may be far behind. */
  readonly knowsLeaderTime: boolean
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
