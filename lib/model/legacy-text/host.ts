/** Host problems and driver statuses as release 0.6.0 writes them. Nodes send this form and the log stores it, so never reword it. Pure. */

import type { HostReason } from '../reasons/host.js'

/** Follows `the Docker engine at SOCKET` in the trouble of a driver. */
export const legacySocketDenied = 'refuses this user; add the user to the group docker'

const fixedReasons: readonly HostReason[] = [
  { code: 'firewall-blocks' },
  { code: 'no-outside-names' },
  { code: 'no-service-names' },
  { code: 'no-connections' },
  { code: 'missing-capabilities', capabilities: ['CAP_NET_ADMIN'] },
  { code: 'missing-capabilities', capabilities: ['CAP_NET_BIND_SERVICE'] },
  { code: 'missing-capabilities', capabilities: ['CAP_NET_ADMIN', 'CAP_NET_BIND_SERVICE'] },
]

const uses = { CAP_NET_ADMIN: 'serve names to containers', CAP_NET_BIND_SERVICE: 'open port 80' } as const

export function legacyHostText(reason: HostReason): string {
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

export function hostReasonOf(text: string): HostReason {
  for (const code of ['unchecked', 'local-names-only'] as const) {
    const prefix = legacyHostText({ code, why: '' })
    if (text.startsWith(prefix)) return { code, why: text.slice(prefix.length) }
  }
  const socket = /^the Docker engine at (.*) refuses this user$/s.exec(text)?.[1]
  if (socket !== undefined) return { code: 'socket-denied', socket }
  return fixedReasons.find((each) => legacyHostText(each) === text) ?? { code: 'other', text }
}

/** The `trouble` or `namesObstacle` of a driver's status. */
export function legacyDriverText(reason: HostReason, remedy: string): string {
  return `${legacyHostText(reason)}; ${remedy}`
}

/** Reads the `trouble` or `namesObstacle` of a driver's status. `remedy` is empty if it names none. */
export function driverProblemOf(status = ''): { readonly reason: HostReason; readonly text: string; readonly remedy: string } {
  const [text = '', ...remedy] = status.split('; ')
  return { reason: hostReasonOf(text), text, remedy: remedy.join('; ') }
}
