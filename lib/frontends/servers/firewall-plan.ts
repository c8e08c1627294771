/** Decides which ufw rules a server needs to admit the other nodes. Pure. */
import { parseHostPort } from '../../base/host-port.js'
import type { KnownNode, ServerDraft } from './draft.js'
import { missingRules, missingUdpRules } from './firewall.js'
import { wireGuardPort } from './routing-plan.js'
import { flagValue } from './settings.js'

type Host = Pick<ServerDraft, 'info' | 'address' | 'flags'>

/** All nodes of the cluster. `others` are those that none of the servers runs. */
interface Members {
  readonly servers: readonly Host[]
  readonly others: readonly KnownNode[]
}

/**
 * The missing rules that open the server's web ports to everyone, and its cluster port to the other nodes. `info.ufw` lists the
 * present rules, and is undefined unless ufw is active.
 */
export function peerRules(own: ServerDraft, members: Members): string[] {
  const { ufw } = own.info
  return ufw === undefined ? [] : missingRules(ufw, own.webPorts, own.address?.port ?? 0, sourcesOf(own, members))
}

export function wireGuardRules(own: Host, members: Members): string[] {
  const { ufw } = own.info
  const port = wireGuardPort(own.flags, own.address?.port)
  return ufw === undefined || port === undefined ? [] : missingUdpRules(ufw, port, sourcesOf(own, members))
}

/** A peer without `--advertise` follows its host's address, so the address that it has stored may be an old one. */
export function hostsOf({ info, address, flags }: Host): string[] {
  const isCurrent =
    address && (flagValue(flags, 'advertise') !== undefined || !info.unit?.isOwn || info.interfaces.includes(address.host))
  return [...(isCurrent ? [address.host] : []), ...info.addresses]
}

/** The other nodes' IP addresses, in the address family of this server. */
function sourcesOf(own: Host, { servers, others }: Members): string[] {
  const all = new Set([...servers.flatMap(hostsOf), ...others.flatMap(({ address }) => parseHostPort(address)?.host ?? [])])
  const family = own.address?.host.includes(':') ? /:/ : /^[\d.]+$/
  return [...all].filter((host) => family.test(host) && !hostsOf(own).includes(host))
}
