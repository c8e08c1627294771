/**
 * Tests how the Docker driver reads a host's firewall, using sample text. A suspect is an nftables chain that may drop skein's
 * traffic, and a remedy is the shell command that is suggested to the user.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { findSuspects, forwardRemedy, inputRemedy } from '../../../../../lib/runtime/drivers/docker/host/nftables.js'

const table = (name: string, chains: Readonly<Record<string, string>>): string =>
  `table ${name} {\n${Object.entries(chains)
    .map(([chain, rules]) => `\tchain ${chain} {\n\t\t${rules}\n\t}\n`)
    .join('\n')}}\n`
const hook = (name: string, policy: string): string => `type filter hook ${name} priority filter; policy ${policy};`
const ruleset = [
  table('ip filter', { INPUT: hook('input', 'drop'), FORWARD: hook('forward', 'drop') }),
  table('ip6 six', { input: hook('input', 'drop') }),
  table('inet open', { input: hook('input', 'accept'), output: hook('output', 'drop') }),
  table('inet firewalld', { filter_INPUT: `${hook('input', 'accept')}\n\t\tjump zones`, zones: 'reject' }),
  table('inet host', { in: hook('input', 'drop'), through: hook('forward', 'drop') }),
].join('')

t.test("only chains that can override skein's rules are reported, each with a command that fixes it", async (t) => {
  // `ip filter INPUT` is no suspect, because skein's own rules come first in it. Another table can still drop the accepted
  // packet.
  const suspects = findSuspects(ruleset, 'input')
  t.same(suspects.chains, ['inet host in', 'inet firewalld filter_INPUT'])
  t.match(inputRemedy(suspects), /^nft insert rule inet host in ct status dnat th dport 61000-65499 accept; firewall-cmd /)
  t.match(inputRemedy(findSuspects('', 'input')), /^iptables -I INPUT /)
  t.match(forwardRemedy(findSuspects(ruleset, 'forward')), /^nft insert rule inet host through iifname docker0 accept/)
})

t.test('a damaged list of rules never puts shell syntax into a command', async (t) => {
  const property = fc.property(fc.nat(ruleset.length), fc.string(), (at, text) =>
    findSuspects(ruleset.slice(0, at) + text + ruleset.slice(at), 'input').chains.every((chain) => /^[-\w. ]+$/.test(chain)),
  )
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 1_000 }))
})

t.test("with Docker's nftables back end, the FORWARD policy of iptables is a suspect", async (t) => {
  const suspects = findSuspects(ruleset + table('ip docker-bridges', { own: `${hook('forward', 'accept')} drop` }), 'forward')
  t.same(suspects.chains, ['ip filter FORWARD', 'inet host through'])
  t.match(forwardRemedy(suspects), /^iptables -I FORWARD -i docker0 -j ACCEPT; /)
})
