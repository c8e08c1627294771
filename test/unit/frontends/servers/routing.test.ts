/**
 * Tests how `skein server` prepares hosts for routed networks, which need WireGuard and an open UDP port between the nodes.
 * `freshServer(n)` describes host hN without skein, and `afterInstall(work)` a host after its planned work. A plan's `servers`
 * lists the steps shown to the user.
 */
import t from 'tap'
import type { ServerPlanInput } from '../../../../lib/frontends/servers/draft.js'
import { admittedSources, missingUdpRules } from '../../../../lib/frontends/servers/firewall.js'
import type { ServerInfo } from '../../../../lib/frontends/servers/inspect.js'
import { planServers } from '../../../../lib/frontends/servers/plan.js'
import type { Shell } from '../../../../lib/frontends/servers/ssh.js'
import { serverPaths } from '../../../../lib/frontends/servers/unit.js'
import { routingJobs, runRoutingJobs, withRoutingSteps } from '../../../../lib/frontends/servers/upgrade-routing.js'
import { afterInstall, freshServer, planInputOf } from './server-info.js'

const plan = (servers: readonly ServerInfo[], more?: Partial<ServerPlanInput>) => planServers(planInputOf(servers, more))
/** Two installed servers with the ufw firewall. WireGuard uses the UDP port after a peer's own, so 7471 by default. */
const pair = plan([freshServer(1, { ufw: [] }), freshServer(2, { ufw: [] })]).works.map(afterInstall)
/** Planner input for a cluster that already has a routed network. In contrast, `routed: true` is the user's explicit request. */
const inUse = { cluster: { id: 'c1', nodes: planInputOf(pair).cluster?.nodes, isRouted: true } }
const steps = [
  'install wireguard-tools, iptables from the distribution, for routed networks',
  'load the kernel module wireguard, now and at boot (/etc/modules-load.d/skein.conf)',
  'ufw allow from 10.0.0.2 to any port 7471 proto udp',
]

t.test('servers are prepared on request or for a routed network, without a restart', async (t) => {
  t.strictSame(plan(pair).servers, [])
  for (const more of [{ routed: true }, inUse]) t.strictSame(plan(pair, more).servers[0]?.steps, steps)
  t.strictSame(plan(pair, { routed: true, firewall: false }).servers[0]?.steps, steps.slice(0, 2))
})

t.test('prepared servers only get the rules for a new one', async (t) => {
  const networkTools = ['wg', 'ip', 'iptables-restore']
  const prepared = plan(pair, inUse)
    .works.map(afterInstall)
    .map((info) => ({ ...info, networkTools, files: { ...info.files, [serverPaths.wireGuardModule]: 'wireguard' } }))
  t.strictSame(plan(prepared, inUse).servers, [])
  const { works } = plan([...prepared, freshServer(3, { ufw: [] })], {
    ...inUse,
    chosen: { 'admin@h3': { address: '10.0.0.3:9000' } },
  })
  t.strictSame(works[0]?.rules, ['allow from 10.0.0.3 to any port 7470', 'allow from 10.0.0.3 to any port 7471 proto udp'])
  t.equal(works[2]?.rules.at(-1), 'allow from 10.0.0.2 to any port 9001 proto udp')
  t.strictSame(admittedSources(prepared[0]?.ufw ?? []), ['10.0.0.2'])
})

t.test('only a kernel without the module gets wireguard-go', async (t) => {
  t.strictSame(plan([freshServer(1, { hasWireGuardModule: false })], { routed: true }).works[0]?.routing, {
    packages: ['wireguard-tools', 'iptables', 'wireguard-go'],
    bootFile: serverPaths.wireGuardSockets,
  })
})

t.test('on a distribution other than Debian, the user is told what to install', async (t) => {
  const servers = [...pair, freshServer(3, { isDebian: false })]
  t.match(plan(servers, { routed: true }).problems, [{ message: /h3.*install wireguard-tools, iptables there/ }])
  const { problems, notes, works } = plan(servers, inUse)
  t.strictSame([problems, works[2]?.routing.packages], [[], []])
  t.match(notes.at(-1), /install wireguard-tools/)
})

t.test("the user's own rule for the port counts, unless it is for TCP", async (t) => {
  const rules = ['ufw allow 7471/udp', 'ufw allow 7471', 'ufw allow from 10.0.0.2 to any port 7471', 'ufw allow 7471/tcp']
  t.strictSame(
    rules.map((rule) => missingUdpRules([rule], 7471, ['10.0.0.2']).length),
    [0, 0, 0, 1],
  )
})

t.test('an upgrade has the same steps, and their failure stops it only if they were requested', async (t) => {
  const shell = { run: () => Promise.reject(new Error('no mirror')) } as unknown as Shell
  const servers = pair.map((info) => ({ shell, info }))
  t.strictSame(routingJobs(servers, [], { need: undefined, firewall: true }), [])
  const jobs = routingJobs(servers, [], { need: 'in-use', firewall: true })
  const [first, second] = withRoutingSteps([{ target: 'admin@h2', steps: ['switch'] }], jobs)
  t.strictSame([first?.steps.at(-1), second], ['switch', { target: 'admin@h1', steps }])
  t.match(await runRoutingJobs(jobs, 'in-use'), [/not prepared.*no mirror/, /no mirror/])
  await t.rejects(runRoutingJobs(jobs, 'requested'), /no mirror/)
})
