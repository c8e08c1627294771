/**
 * Lets the leader query the ingress proxy of any node: for a canary's request counts, for how long services have been idle, for
 * the addresses of tasks, or to probe a port. Each request has a timeout, and its response is validated.
 */
import * as v from 'valibot'
import { abortable } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Node } from '../../model/nodes/node.js'
import type { ProxyCaller, ProxyRequest, ProxyResponse } from '../../protocol/contract/peers/proxy.js'
import type { StoreView } from '../../protocol/store/view.js'

/** `isUnknown`: the node gave no response, and `problem` says why. */
export type NodeProxyResponse = ProxyResponse & { readonly node: Node; readonly isUnknown?: true }

/** Short enough for two consecutive requests to fit into a call's default deadline. */
const responseTimeoutMs = 4_000
const textSchema = v.pipe(v.string(), v.maxLength(4_096))
const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
const requestCount = v.object({ requests: count, errors: count, unanswered: v.optional(count) })
const canaryReport = v.object({
  service: textSchema,
  period: textSchema,
  counter: textSchema,
  canary: requestCount,
  old: requestCount,
})
const responseSchema = v.object({
  canaries: v.optional(v.array(canaryReport)),
  idleMs: v.optional(v.array(count)),
  problem: v.optional(textSchema),
  addresses: v.optional(v.array(textSchema)),
})

/** The leader's access to the proxies of the nodes. A failed request is returned as the node's `problem`. */
export class NodeProxies {
  readonly #view: () => StoreView
  readonly #clock: Clock
  readonly #send: ProxyCaller

  constructor(view: () => StoreView, clock: Clock, send: ProxyCaller) {
    this.#view = view
    this.#clock = clock
    this.#send = send
  }

  async call(node: Node, request: ProxyRequest): Promise<NodeProxyResponse> {
    if (node.state === 'down') return { node, problem: 'it is down' }
    const overdue = new AbortController()
    const { signal } = overdue
    const cancel = this.#clock.after(responseTimeoutMs, () => overdue.abort())
    try {
      return { ...v.parse(responseSchema, await abortable(this.#send(node.id, request, signal), signal, request.type)), node }
    } catch (error) {
      return { node, problem: signal.aborted ? 'it did not respond in time' : messageOf(error), isUnknown: true }
    } finally {
      cancel()
    }
  }

  callAll(request: ProxyRequest): Promise<readonly NodeProxyResponse[]> {
    return Promise.all([...this.#view().nodes()].map((node) => this.call(node, request)))
  }
}

/** The first few problems, each with its node. */
export function listProblems(responses: readonly NodeProxyResponse[]): string {
  const all = responses.filter(({ problem }) => problem).map(({ node, problem }) => `node ${node.name}: ${problem}`)
  return [...all.slice(0, 3), ...(all.length > 3 ? [`and ${all.length - 3} more`] : [])].join('; ')
}
