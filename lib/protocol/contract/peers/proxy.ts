/**
 * The leader's requests to a node's proxy, the process that passes incoming connections to tasks. They are sent with the
 * `agent.proxy` RPC.
 */
import type { CanaryReport } from '../../../model/tasks/canary.js'
import type { TaskPort } from '../../../model/traffic/port.js'

/**
 * 'hold' makes the proxy queue a service's new requests for `forMs`. 'challenge' gives it the response to an ACME HTTP challenge.
 */
export type ProxyRequest =
  | { readonly type: 'hold'; readonly service: string; readonly forMs: number }
  | { readonly type: 'challenge'; readonly host: string; readonly token: string; readonly answer: string }
  /** Asks whether the node listens on a port, for routes of that scheme or as a published port of `service`. */
  | { readonly type: 'listener'; readonly port: number; readonly scheme: 'http' | 'https'; readonly service?: string }
  /** Asks whether the proxy serves these routes on the ports that its node is meant to open. */
  | { readonly type: 'routes'; readonly services: readonly { readonly id: string; readonly digest: string }[] }
  /** Asks for the requests that the node has counted for canaries. */
  | { readonly type: 'canaries' }
  /**
   * Asks for how long these services, by id, have had no request and no open connection. Their present tasks then get no new
   * client for `holdMs`; 0 ends that.
   */
  | { readonly type: 'idle'; readonly services: readonly string[]; readonly holdMs?: number }
  /** Asks for addresses on the node that lead to these tasks or services, by id. */
  | { readonly type: 'addresses'; readonly tasks: readonly string[] }
  /** Asks whether a connection passes to a task on another node. */
  | { readonly type: 'tunnel'; readonly task: string; readonly port: TaskPort }
  /** Asks whether a local task accepts connections. */
  | { readonly type: 'probe'; readonly task: string; readonly port: TaskPort }

export interface ProxyResponse {
  readonly canaries?: readonly CanaryReport[] | undefined
  /** In the order of the request's services. */
  readonly idleMs?: readonly number[] | undefined
  readonly problem?: string | undefined
  /** The node's addresses at which the listener is reached. For tasks, in the order of the request, with '' for none. */
  readonly addresses?: readonly string[] | undefined
}

export type ProxyCaller = (node: string, request: ProxyRequest, signal: AbortSignal) => Promise<unknown>
