/**
 * The public types and RPC declarations of problems, which are skein's built-in alerts, and of the webhook that is notified of
 * them. See docs/guides/problems.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'

/** One cause of trouble. A dead node is one problem, however many tasks it had. */
export interface Problem {
  /** The same for as long as the problem lasts, on every manager, such as `quorum` or `node/NODE-ID`. */
  readonly id: string
  /** What is affected. `host` is a finding of `doctor` about a node. `unreachable`: no manager responded. */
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
    | 'queue'
    | 'certificate'
    | 'volume'
    | 'copies'
    | 'backup'
    | 'host'
    | 'releases'
    | 'webhook'
  /** `critical`: clients fail or nothing can be changed, or one more failure leads to that. `warning`: it needs attention. */
  readonly severity: 'critical' | 'warning'
  /** Set if clients fail now. A critical problem without it has only cost redundancy. */
  readonly outage?: boolean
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
  /** The ids of the first 100 other services that suffer from this cause. They have no entries of their own for that. */
  readonly affects?: readonly string[]
  /** The failed task whose last lines may explain the problem: its service's id, its own id, and when it ended. */
  readonly crash?: { readonly service: string; readonly task: string; readonly at: Date }
  /** For a finding that is not measured continuously: when it was last checked. */
  readonly checkedAt?: Date
  /** The problem may have ended, and `unknown` says why that is not known. */
  readonly stale?: boolean
  /** Why there is no evidence of the problem now, and none of its end. The other fields say what was last known. */
  readonly unknown?: string
}

/** What is wrong now, worst first, and how complete and fresh that knowledge is. */
export interface ProblemList {
  /** The worst first, and at most 500. Empty if nothing is wrong. */
  readonly items: readonly Problem[]
  /** The number of further problems that did not fit into `items`. */
  readonly omitted: number
  /** True without a leader. The first item then says why, and problems that began since `asOf` may be missing. */
  readonly stale: boolean
  /** What nodes have not reported, such as `the ports of w1`. Problems there would be missing. Absent if all was checked. */
  readonly unchecked?: readonly string[]
  /** The time up to which the list is complete: now, unless it is stale. Absent if that is not known. */
  readonly asOf?: Date
  /** Set if the list leaves out the nodes and the cluster itself. It names the namespace that it covers, or is `*` for all. */
  readonly limitedTo?: string
}

/** Where `webhook.set` sends problems, and the secret that signs them. */
export interface WebhookSpec {
  /** An `http:` or `https:` URL. A user and password in it are sent as basic authentication. */
  readonly url: string
  /** With a secret, the header `x-skein-signature` holds `sha256=` and the HMAC of the body, in hex. */
  readonly secret?: string | undefined
}

/** The URL that is notified of problems, and why deliveries fail if they do. It never includes the secret. */
export interface Webhook {
  /** The URL, with `***` in place of a password. */
  readonly url: string
  /** True if it has a secret. The secret cannot be read back. */
  readonly isSigned: boolean
  /** When it was last set. */
  readonly updatedAt: Date
  /** Why the leader's last message failed. Absent once a message has arrived. */
  readonly failure?: string
}

/** `cluster.webhook`: sends alerts to a URL when problems begin and resolve. Only the cluster's admin may call these methods. */
export interface Webhooks {
  /**
   * Sets or replaces the cluster's only webhook. A new URL is notified of the problems that are already open.
   * @example
   * await cluster.webhook.set({ url: 'https://chat.example.com/hooks/ops' })
   * await cluster.webhook.test()
   */
  set(spec: WebhookSpec, o?: Call): Promise<Webhook>
  /** Reads the webhook's settings. Resolves with undefined if none is set. */
  get(o?: Call): Promise<Webhook | undefined>
  /**
   * Sends a test message from the leader.
   * @throws ERR_SKEIN_PRECONDITION with the reason if the receiver does not take it, ERR_SKEIN_NOT_FOUND
   */
  test(o?: Call): Promise<void>
  /**
   * Removes the webhook. No resolution is sent for open problems.
   * @throws ERR_SKEIN_NOT_FOUND
   */
  remove(o?: Call): Promise<void>
}

/** Whether a manager has a leader, has reported the loss of the quorum, could report it, or has no webhook. @internal */
export type AlarmState = 'led' | 'raised' | 'ready' | 'none'

const urlMessage = 'expected an http: or https: URL of at most 2,048 characters'
const secretMessage = 'expected a text of 1 to 1,024 characters'
const isWebUrl = (text: string): boolean => text.length <= 2_048 && /^https?:\/\/\S+$/i.test(text) && URL.canParse(text)
const adminOnly = { access: 'operators', keyRole: 'clusterAdmin' } as const

/** @internal */
export const problemMethods = {
  /**
   * The handler contacts the leader itself, so that it need not wait for an election that cannot happen. With `own`, it responds
   * from this manager's state alone.
   */
  'problems.list': defineMethod({
    params: v.strictObject({ own: v.exactOptional(v.boolean()) }),
    result: returns<ProblemList>(),
    effect: 'read',
    stale: 'always',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  'webhook.set': defineMethod({
    params: v.strictObject({
      url: v.pipe(v.string(urlMessage), v.check(isWebUrl, urlMessage)),
      secret: v.optional(v.pipe(v.string(secretMessage), v.minLength(1, secretMessage), v.maxLength(1_024, secretMessage))),
    }),
    result: returns<Webhook>(),
    target: [],
    hidden: 'url',
    ...adminOnly,
  }),
  'webhook.get': defineMethod({
    result: returns<Webhook | null>(),
    effect: 'read',
    ...adminOnly,
  }),
  'webhook.test': defineMethod({
    target: [],
    audit: 'always',
    ...adminOnly,
  }),
  'webhook.remove': defineMethod({ target: [], ...adminOnly }),
  /** Managers without a leader query each other, so that only one of them reports the lost quorum to the webhook. */
  'webhook.alarm': defineMethod({
    result: returns<AlarmState>(),
    effect: 'read',
    stale: 'always',
    access: 'managers',
    keyRole: 'none',
  }),
}
