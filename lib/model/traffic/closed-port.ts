/** An HTTP, HTTPS or published port on which a node is not listening. Nodes gossip these with their load metrics. */
export interface ClosedPort {
  /** `http`, `https`, a `publishedName`, or `everyPort`. */
  readonly name: string
  readonly why: string
  /** The node is not meant to listen there. That is a problem only if no other node does. */
  readonly isIntended: boolean
}

export const everyPort = '*'
/** Keeps a node's gossip row well below its 16 KiB. Further ports are reported once these are open. */
export const closedPortsMax = 32

export function publishedName(port: number, protocol: string): string {
  return `${port}/${protocol}`
}
