/**
 * Finds the nftables chains of a host's own firewall that may drop traffic from containers, and suggests commands that let it
 * through. skein's own accept rules are not enough, because an accepted packet still traverses the other tables: nft(8), "Verdict
 * statement". Pure.
 */
import { listenerPorts } from '../../container-names.js'

export interface SuspectChains {
  /** Each as `FAMILY TABLE CHAIN`. */
  readonly chains: readonly string[]
  /** The text of the chains' tables. While it is unchanged, the containers' connectivity need not be tested again. */
  readonly rules: string
}

/** @param ruleset The output of `nft list ruleset`. */
export function findSuspects(ruleset: string, hook: 'input' | 'forward'): SuspectChains {
  // With its nftables back end, the engine adds no rules to the FORWARD chain of iptables.
  const hasOwnRules = hook === 'input' || !/^table ip docker-bridges /m.test(ruleset)
  const found = [...ruleset.matchAll(/^table ((?:ip|inet) [-\w.]+) \{.*?^\}/gms)].flatMap(([rules, table]) =>
    [...rules.matchAll(/^\tchain ([-\w.]+) \{.*?^\t\}/gms)].flatMap(([text, chain]) => {
      const name = `${table} ${chain}`
      // In the chains of iptables, the rules of skein and of the engine come first.
      if (!text.includes(`hook ${hook} `) || (hasOwnRules && name === `ip filter ${hook.toUpperCase()}`)) return []
      if (table === 'ip docker-bridges') return []
      const mayDrop = /\b(?:drop|reject)\b/.test(/\b(?:jump|goto)\b/.test(text) ? rules : text)
      return mayDrop ? [{ name, rules, isClosed: text.includes('policy drop') }] : []
    }),
  )
  found.sort((a, b) => Number(b.isClosed) - Number(a.isClosed))
  return { chains: found.map(({ name }) => name), rules: found.map(({ rules }) => rules).join('\n') }
}

const [first, last] = [listenerPorts.from, listenerPorts.from + listenerPorts.count - 1]

/** The commands that admit what skein redirects to its listeners, and nothing else. */
export function inputRemedy({ chains }: SuspectChains): string {
  if (chains.length === 0) return `iptables -I INPUT -m conntrack --ctstate DNAT -j ACCEPT`
  const commands = chains.map((chain) =>
    chain.startsWith('inet firewalld ')
      ? `firewall-cmd --add-port=${first}-${last}/tcp --add-port=${first}-${last}/udp`
      : `nft insert rule ${chain} ct status dnat th dport ${first}-${last} accept`,
  )
  return [...new Set(commands)].join('; ')
}

/** The commands that let containers reach other hosts. Undefined if no chain is in their way. */
export function forwardRemedy({ chains }: SuspectChains): string | undefined {
  const rules = ['iifname docker0', `iifname '"br-*"'`, 'ct state established,related']
  // iptables can no longer read a chain to which nft has added such rules.
  const matches = ['-i docker0', '-i br-+', '-m conntrack --ctstate ESTABLISHED,RELATED']
  const commandsFor = (chain: string): string[] =>
    chain === 'ip filter FORWARD'
      ? matches.map((match) => `iptables -I FORWARD ${match} -j ACCEPT`)
      : rules.map((rule) => `nft insert rule ${chain} ${rule} accept`)
  return chains.flatMap(commandsFor).join('; ') || undefined
}
