/** What is wrong in the cluster. See docs/guides/problems.md. */

import * as v from 'valibot'
import { returns, verb } from './define.js'

/** One cause of trouble. A dead node is one problem, however many tasks it had. */
export interface Problem {
  /** The same for as long as the problem lasts, on every manager, such as `quorum` or `node/NODE-ID`. */
  readonly id: string
  /** What is affected. `host` is a finding of `doctor` about a node. `unreachable`: no manager answered. */
  readonly kind:
    | 'unreachable'
    | 'quorum'
    | 'node'
    | 'tasks'
    | 'route'
    | 'rollout'
    | 'autoscale'
    | 'job'
    | 'duty'
    | 'certificate'
    | 'volume'
    | 'copies'
    | 'host'
    | 'releases'
    | 'webhook'
  /** `critical`: clients fail or nothing can be changed, or one more failure leads to that. `warning`: it needs attention. */
  readonly severity: 'critical' | 'warning'
  /** One line that names what is wrong, such as `web runs 0 of 3 tasks`. */
  readonly title: string
  /** The cause, as far as it is known. It may quote a task's or an app's own words, and may be empty. */
  readonly detail: string
  /** What to do, often with a command. */
  readonly remedy: string
  /** When the problem began. Where no record shows that, when the manager first saw it. */
  readonly since: Date
  /** The namespace of the affected object. Absent in `default`, and for problems of the cluster itself. */
  readonly namespace?: string
  /** The id of the service that the problem is about. */
  readonly service?: string
  /** The id of the node that the problem is about. */
  readonly node?: string
  /** For a node: the ids of the first 100 services that lack tasks because of it. They have no entries of their own. */
  readonly affects?: readonly string[]
  /** For a finding that is not measured continuously: when it was last checked. */
  readonly checkedAt?: Date
  /** The problem comes from records that cannot be updated without a quorum, so it may have ended. */
  readonly stale?: boolean
}

export interface ProblemList {
  /** The worst first, and at most 500. Empty if nothing is wrong. */
  readonly items: readonly Problem[]
  /** The number of further problems that did not fit into `items`. */
  readonly omitted: number
  /** True without a leader. The first item then says why, and problems that began since `asOf` may be missing. */
  readonly stale: boolean
  /** The time up to which the list is complete: now, unless it is stale. Absent if that is not known. */
  readonly asOf?: Date
}

/** @internal */
export const problemVerbs = {
  /** The handler asks the leader itself, so that it need not wait for an election that cannot happen. `own`: it asks no one. */
  'problems.list': verb({
    params: v.strictObject({ own: v.exactOptional(v.boolean()) }),
    result: returns<ProblemList>(),
    effect: 'read',
    stale: 'always',
    access: 'everybody',
    keyRole: 'viewer',
    level: 5,
  }),
}
