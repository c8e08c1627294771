/** Where the tasks of a service listen, and where nodes accept connections for them. */

export interface Port {
  readonly name?: string
  /** The port on which the task listens. Left out: it gets a free port of its node in `PORT`, or `PORT_NAME`. */
  readonly target?: number
  /** The port on which nodes listen. Left out: a free one from 30000 up where there is a `target`, else none. */
  readonly published?: number
  /** Default 'tcp'. */
  readonly protocol?: 'tcp' | 'udp'
  /** `ingress` (default): the peer listens and passes connections to tasks. `host`: the port belongs to one task of the node. */
  readonly mode?: 'ingress' | 'host'
  /** The local address on which nodes listen. Default: all. */
  readonly address?: string
}
