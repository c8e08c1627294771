/**
 * Recognises Docker's own iptables rules. A flush of the host's firewall removes them, and Docker restores them only when it
 * starts (moby/moby#12294). `saved` is the output of iptables-save. Pure.
 */
import { type OwnChain, unreadableTables } from './own-chains.js'

/** `saved` must cover the tables of these chains. */
export const engineChains = (['filter', 'nat'] as const).map((table): OwnChain => ({ table, name: 'DOCKER', hooks: [] }))

/** Whether the engine has its rules for these bridges. Undefined if that cannot be seen. */
export function hasEngineRules(saved: string, devices: readonly string[]): boolean | undefined {
  const unreadable = unreadableTables(saved)
  if (unreadable.includes('filter')) return undefined
  const rules = saved.match(/^-A (?:FORWARD|DOCKER(?!-USER)\S*) .*/gm) ?? []
  const has = (pattern: RegExp): boolean => rules.some((rule) => pattern.test(rule))
  // The table `nat` has no hook while all networks are internal.
  const needsNat = !unreadable.includes('nat') && has(/ -o \S+ -j DOCKER$/)
  return (
    has(/^-A FORWARD .*-j DOCKER(?!-USER)/) &&
    devices.every((device) => rules.some((rule) => rule.includes(` -i ${device} `))) &&
    (!needsNat || /^-A PREROUTING .*-j DOCKER$/m.test(saved))
  )
}

/** Whether the host's firewall is known to let the bridge's containers send packets to each other. */
export function forwardsWithin(saved: string, device: string): boolean {
  const mayDrop = /^:FORWARD DROP|^-A FORWARD .*-j (?:DROP|REJECT)/m.test(saved)
  const hasRules = hasEngineRules(saved, [device])
  return hasRules !== undefined && (hasRules || !mayDrop)
}
