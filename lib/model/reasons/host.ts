/** Why containers do not work on a host. Pure. */

/** What the check of a host has found. `why` and `text` are for people to read. Later releases may add codes. */
export type HostReason =
  | { readonly code: 'unchecked'; readonly why: string }
  /** The peer's user may not open the engine's socket. */
  | { readonly code: 'socket-denied'; readonly socket: string }
  | { readonly code: 'missing-capabilities'; readonly capabilities: readonly ('CAP_NET_ADMIN' | 'CAP_NET_BIND_SERVICE')[] }
  | { readonly code: 'firewall-blocks' }
  | { readonly code: 'local-names-only'; readonly why: string }
  | { readonly code: 'no-outside-names' | 'no-service-names' | 'no-connections' }
  | { readonly code: 'other'; readonly text: string }

const uses = { CAP_NET_ADMIN: 'serve names to containers', CAP_NET_BIND_SERVICE: 'open port 80' } as const

export function describeHostReason(reason: HostReason): string {
  switch (reason.code) {
    case 'unchecked':
      return `not checked: ${reason.why}`
    case 'socket-denied':
      return `the Docker engine at ${reason.socket} refuses this user`
    case 'missing-capabilities':
      return `the peer may not ${reason.capabilities.map((each) => uses[each]).join(' or ')}`
    case 'firewall-blocks':
      return 'the firewall of the host drops what containers send to their node'
    case 'local-names-only':
      return `containers find each other by name only on this node: ${reason.why}`
    case 'no-outside-names':
      return 'the host resolves outside names, but its containers do not'
    case 'no-service-names':
      return 'containers resolve no name of a service'
    case 'no-connections':
      return 'containers resolve names, but cannot connect'
    case 'other':
      return reason.text
  }
}
