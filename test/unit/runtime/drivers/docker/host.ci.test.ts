/**
 * Tests how the Docker driver reads a host's firewall and DNS settings, using sample text. A suspect is an nftables chain that
 * may drop skein's traffic, and a remedy is the shell command that is suggested to the user.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { findHosts } from '../../../../../lib/features/problems/doctor/hosts.js'
import { findSuspects, forwardRemedy, inputRemedy } from '../../../../../lib/runtime/drivers/docker/host/nftables.js'
import { planOptions, planServers, readHostDns } from '../../../../../lib/runtime/drivers/docker/network/host-dns.js'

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

t.test('containers get the DNS servers behind systemd-resolved, and the node forwards to loopback servers', async (t) => {
  // Takes `daemon.json`, `/etc/resolv.conf` and the task's own servers. The container queries `next` itself, and the node
  // forwards queries to `forwardTo`.
  const plan = (daemon: string, system: string, own: string[] = []) =>
    planServers(own, false, readHostDns(daemon, system, 'nameserver fd00::1\nnameserver 10.0.0.9'))
  t.same(plan('', 'nameserver 127.0.0.53 # stub'), { next: ['10.0.0.9'], forwardTo: ['127.0.0.53'] })
  t.same(plan('', 'nameserver 127.0.0.1'), { next: [], forwardTo: ['127.0.0.1'] })
  t.same(plan('{', '#nameserver 10.0.0.2\nnameserver 10.0.0.1'), { next: ['10.0.0.1'], forwardTo: [] })
  t.same(plan('{"dns":["10.0.0.3"]}', 'nameserver 127.0.0.53'), { next: ['10.0.0.3'], forwardTo: [] })
  t.same(plan('', 'nameserver 127.0.0.53', ['10.0.0.4']), { next: ['10.0.0.4'], forwardTo: [] })
})

t.test('ndots is taken out of the options, wherever it comes from', async (t) => {
  // With `ndots`, Docker's resolver does not forward names without a dot, such as service names. `plan` returns the container's
  // DNS options without it, or undefined if they need no change.
  const plan = (own: string[], system: string, daemon = '') => planOptions(own, readHostDns(daemon, system, ''))
  t.equal(plan([], 'options edns0'), undefined)
  t.equal(plan(['rotate'], 'options ndots:5'), undefined)
  t.same(plan([], 'options edns0 ndots:0\noptions rotate'), ['edns0', 'rotate'])
  // An empty list would make Docker use the host's options, so the resolver's default stands in.
  t.same(plan(['ndots:1'], ''), ['attempts:2'])
  t.same(plan([], '', '{"dns-opts":["ndots:2 timeout:1"]}'), ['timeout:1'])
})

t.test('hosts with the same problem share a warning', async (t) => {
  const problems = [{ check: 'firewall', text: 'closed', remedy: 'open' }] as const
  const reports = ['a', 'b', 'c'].map((node) => ({ node, nodeName: node, problems: node === 'b' ? [] : problems }))
  // `findHosts` returns one finding for each kind of check. The state `watch` is a warning.
  t.match(findHosts(reports), [{ state: 'fine' }, { state: 'watch', text: 'on a, c, closed', remedy: 'open' }, { state: 'fine' }])
  t.same(findHosts([]), [])
})

t.test("with Docker's nftables back end, the FORWARD policy of iptables is a suspect", async (t) => {
  const suspects = findSuspects(ruleset + table('ip docker-bridges', { own: `${hook('forward', 'accept')} drop` }), 'forward')
  t.same(suspects.chains, ['ip filter FORWARD', 'inet host through'])
  t.match(forwardRemedy(suspects), /^iptables -I FORWARD -i docker0 -j ACCEPT; /)
})
