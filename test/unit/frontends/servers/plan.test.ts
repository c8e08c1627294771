/**
 * Tests how `skein server` plans to install and remove skein on Linux hosts, without ssh. A plan has `works` (the work for each
 * host), `servers` (the steps shown to the user) and `problems` (what blocks it). The start mode `found` bootstraps a new
 * cluster.
 *
 * `freshServer(n)` describes host hN without skein, `afterInstall(work)` a host after its work, and `planInputOf` builds the
 * planner's input.
 */
import * as fc from 'fast-check'
import t from 'tap'
import type { ServerPlanInput } from '../../../../lib/frontends/servers/draft.js'
import { missingRules } from '../../../../lib/frontends/servers/firewall.js'
import type { ServerInfo } from '../../../../lib/frontends/servers/inspect.js'
import { prepareDirectory } from '../../../../lib/frontends/servers/install.js'
import { planServers } from '../../../../lib/frontends/servers/plan.js'
import { findRecord, guessNode, recordsOf, withTargets } from '../../../../lib/frontends/servers/records.js'
import { removalBlockers, removalPlan, type ServerRemoval, warningsOf } from '../../../../lib/frontends/servers/remove-plan.js'
import { checkSettings, flagValue, letsEncrypt } from '../../../../lib/frontends/servers/settings.js'
import { serverPaths } from '../../../../lib/frontends/servers/unit.js'
import type { Node } from '../../../../lib/index.js'
import { afterInstall, build, freshServer, planInputOf } from './server-info.js'

const plan = (servers: readonly ServerInfo[], more?: Partial<ServerPlanInput>) => planServers(planInputOf(servers, more))
const installed = (servers: readonly ServerInfo[], more?: Partial<ServerPlanInput>) => plan(servers, more).works.map(afterInstall)
const freshServers = (count: number) => Array.from({ length: count }, (_, at) => freshServer(at + 1))
const managersOf = (servers: readonly ServerInfo[]) => servers.filter(({ identity }) => identity?.role === 'manager').length
const email = { settings: { flags: { 'acme-email': 'a@example.com' } } }

t.test('three or more servers give three managers, at once or one at a time', async (t) => {
  let grown: readonly ServerInfo[] = []
  for (const [at, managers] of [1, 1, 3, 3, 3].entries()) {
    grown = installed([...grown, freshServer(at + 1)])
    t.strictSame([managersOf(installed(freshServers(at + 1))), managersOf(grown)], [managers, managers], `${at + 1} servers`)
  }
})

t.test('a host that cannot be installed blocks the plan with the right reason', async (t) => {
  const [member] = installed([freshServer(1)]) as [ServerInfo]
  const listener = (port: number, isTcp = true) => ({ listeners: [{ port, isTcp, program: 'nginx' }] })
  // Columns: how the new host h2 differs from a suitable one, the expected reason ('' if nothing blocks), and planner options.
  // Peers use port 7470 for both TCP and UDP. A `foreign` Docker is one that skein cannot use, such as a snap.
  const cases: readonly (readonly [Partial<ServerInfo>, string, Partial<ServerPlanInput>?])[] = [
    [{}, ''],
    [{ platform: 'Linux aarch64' }, ''],
    [{ platform: 'Linux riscv64' }, 'system'],
    [{ hasSystemd: false }, 'system'],
    [{ hasGlibc: false }, 'system'],
    [{ docker: 'missing' }, ''],
    [{ isDebian: false }, ''],
    [{ docker: 'missing', isDebian: false }, 'engine'],
    [{ docker: 'foreign' }, 'engine'],
    [listener(443), 'port'],
    [listener(443, false), ''],
    [listener(7470, false), 'port'],
    [listener(80), '', { settings: { flags: { 'http-port': '0' } } }],
    [listener(7470), '', { chosen: { 'admin@h2': { address: '10.0.0.2:7471' } } }],
    [{ freeBytes: { versions: 1e6, dir: 1e12 } }, 'disk'],
    [{ freeBytes: { versions: 1e12, dir: 5e8 }, docker: 'missing' }, 'disk'],
    [{ addresses: [] }, 'address'],
    [{ identity: { cluster: 'c2', node: 'x', name: 'x', role: 'worker', address: '' } }, 'other-cluster'],
  ]
  for (const [info, reason, more] of cases) {
    const { problems } = plan([member, freshServer(2, info)], more)
    t.equal(problems.map(({ detail }) => detail.reason).join(), reason, JSON.stringify(info))
  }
})

t.test("an email address leads to Let's Encrypt, and the plan names its terms", async (t) => {
  const { works, notes } = plan(freshServers(2), email)
  t.strictSame(
    works.map(({ flags }) => flagValue(flags, 'acme-directory')),
    [letsEncrypt, letsEncrypt],
  )
  t.match(notes.join('\n'), "you accept the terms of Let's Encrypt (https://letsencrypt.org/repository/)")
  const unset = plan(works.map(afterInstall), { settings: { flags: { 'acme-directory': null } } })
  t.notMatch(unset.works.flatMap(({ flags }) => flags).join(), 'acme')
})

// `build` describes the packages on the user's machine, from which the optional package acme-client is uploaded.
t.test('no server gets settings of ACME without acme-client', async (t) => {
  const without = { build: { ...build, acme: undefined } }
  const lacking = (servers: readonly ServerInfo[], more = {}) =>
    plan(servers, { ...without, ...more }).problems.map(({ detail }) => detail.target)
  t.strictSame(lacking([freshServer(1)]), [])
  t.strictSame(lacking([freshServer(1)], email), ['admin@h1'])
  t.strictSame(
    lacking([...installed([freshServer(1)], email), freshServer(2)]),
    ['admin@h2'],
    'a later server inherits the settings',
  )
  t.strictSame(lacking(installed([freshServer(1)]), email), [], 'the server has it already')
  t.match(plan(installed([freshServer(1)], without), email).works, [{ needsAcme: true, start: 'restart' }])
})

// `unit` is a host's systemd unit, and `identity` the node recorded in its data directory. If the cluster has removed that node,
// the directory is moved to the path `asideAs`.
t.test('an interrupted installation resumes', async (t) => {
  const [first, second] = installed(freshServers(2)) as [ServerInfo, ServerInfo]
  const starts = (...servers: ServerInfo[]) => plan(servers).works.map(({ start }) => start)
  const stopped = (info: ServerInfo) => ({ ...info, unit: info.unit && { ...info.unit, isActive: false } })
  t.strictSame(starts({ ...stopped(first), identity: undefined }, freshServer(2)), ['found', 'join'])
  t.strictSame(starts(stopped(first), { ...stopped(second), identity: undefined }), ['resume', 'join'])
  t.strictSame(starts(first, { ...second, isRestartDue: true }), [undefined, 'restart'])
  const joining = { ...stopped(second), identity: second.identity && { ...second.identity, cluster: '' } }
  const admitted = planServers({ ...planInputOf([first, second]), servers: [first, joining] })
  t.match(admitted.works[1], { start: 'join', name: 'h2', asideAs: undefined })
  const removed = planServers({ ...planInputOf([first]), servers: [first, { ...second, unit: undefined }] })
  t.match(removed.works[1], { start: 'join', asideAs: '/var/lib/skein.removed-id-h2' })
})

t.test('a node that none of the listed servers runs is reported as skipped, or blocks the plan', async (t) => {
  const [h1, h2, h3, h4] = installed(freshServers(4)) as [ServerInfo, ServerInfo, ServerInfo, ServerInfo]
  // Plans for only these servers of a four-node cluster, whose managers are h1 to h3. A change of settings must include every
  // manager.
  const partly = (servers: readonly ServerInfo[], more = {}) => planServers({ ...planInputOf([h1, h2, h3, h4], more), servers })
  t.match(partly([h1, h2, freshServer(3), h4]).problems, [{ message: /node h3 at 10.0.0.3:7470; .* skein server rm admin@h3$/ }])
  t.match(partly([h2, h3, h4], email).problems, [{ detail: { target: 'h1', reason: 'unlisted' } }])
  t.match(partly([h1, h2, h3], email), { problems: { length: 0 }, skipped: [/node h4 /] })
  t.match(partly([h2, freshServer(5)]), { problems: { length: 0 }, skipped: { length: 3 } })
})

t.test('after a restore, a server joins under its old name', async (t) => {
  const situation = planInputOf([...installed([freshServer(1)]), freshServer(2)])
  const old = { id: 'x', name: 'h2', role: 'worker', becoming: undefined, state: 'down', address: '' } as const
  const nodes = [...(situation.cluster?.nodes ?? []), { ...old, why: 'known from a backup: has not joined this cluster yet' }]
  const { works, skipped } = planServers({ ...situation, cluster: { id: 'c1', nodes } })
  t.strictSame([works[1]?.name, skipped], ['h2', []])
})

t.test("a removed node's containers end before its directory is moved aside", async (t) => {
  const [info] = installed([freshServer(1)]) as [ServerInfo]
  const scriptsOf = async (asideAs: string | undefined) => {
    const scripts: string[] = []
    await prepareDirectory({ info, shell: { target: 'h1', run: async (script) => String(scripts.push(script)) } }, asideAs)
    return scripts.join()
  }
  t.match(await scriptsOf('/var/lib/skein.removed-x'), /skein down --dir \/var\/lib\/skein.* mv -T/s)
  t.notMatch(await scriptsOf(undefined), 'skein down')
})

t.test('the node of a lost server is found by its short name or its address, unless several fit', async (t) => {
  const nodes = ['db', 'web', 'web', '10'].map(
    (hostname, at) => ({ name: `n${at}`, address: `10.0.0.${at}:7470`, description: { hostname } }) as Node,
  )
  const targets = ['root@db.example.com', 'root@web.example.com', 'root@10.0.0.2', '10.9.9.9', 'n1', 'alias']
  t.strictSame(
    targets.map((target) => guessNode(target, nodes)?.name),
    ['n0', undefined, 'n2', undefined, 'n1', undefined],
  )
  t.equal(guessNode('alias', nodes, ['10.0.0.1'])?.name, 'n1')
})

t.test('an unreachable server is found by its ssh target or by its node name', async (t) => {
  const servers = installed([
    freshServer(1),
    freshServer(2, { target: 'admin@10.0.0.2' }),
    freshServer(3, { target: 'prod' }),
  ]).map((info) => ({ info }))
  const nodes = planInputOf(servers.map(({ info }) => info)).cluster?.nodes as Node[]
  // The context is the cluster's entry on the user's machine. It stores the ssh targets, and the node ID of each. Below, only h1
  // responds.
  const context = withTargets({ connect: '' }, ['admin@h1', 'admin@10.0.0.2', 'prod'], servers)
  const records = recordsOf(context, servers.slice(0, 1), nodes)
  for (const ref of ['h3', 'prod']) t.match(findRecord(ref, records), { target: 'prod', node: { name: 'h3' } })
  const old = recordsOf({ targets: context.targets }, servers.slice(0, 1), nodes)
  t.strictSame(
    [findRecord('h2', old)?.target, findRecord('h3', old)],
    ['admin@10.0.0.2', undefined],
    'a context written by 0.6.0 has no node IDs, so the alias is not matched',
  )
  const moved = servers.slice(2).map(({ info }) => ({ info: { ...info, target: 'new' } }))
  t.equal(recordsOf(context, moved, nodes)[2]?.node, undefined, 'a stale target does not stand for a node that runs elsewhere')
  t.strictSame(withTargets(context, ['prod'], []).nodes, { prod: 'id-h3' })
})

t.test('the ufw rule for an old address is removed only if every server was inspected', async (t) => {
  const before = installed([
    freshServer(1, { ufw: ['ufw allow from 10.9.9.9 to any port 7470'] }),
    freshServer(2),
    freshServer(3),
  ])
  const [h1, h2, h3] = before as [ServerInfo, ServerInfo, ServerInfo]
  const moved = { ...h3, addresses: ['10.0.0.33'], identity: h3.identity && { ...h3.identity, address: '10.0.0.33:7470' } }
  const workOf = (...servers: ServerInfo[]) => planServers({ ...planInputOf(before), servers }).works[0]
  t.strictSame(workOf(h1, h2, moved)?.rules, ['allow from 10.0.0.33 to any port 7470'])
  t.strictSame(workOf(h1, h2, moved)?.staleSources, ['10.0.0.3'])
  t.strictSame(workOf(h1, moved)?.staleSources, [])
  t.strictSame(workOf(h1, h2, { ...moved, interfaces: ['10.0.0.3'] })?.staleSources, [])
})

t.test('servers with one host name get different names, and an installed one keeps its version', async (t) => {
  t.strictSame(
    plan([1, 2, 3].map((n) => freshServer(n, { hostname: 'debian.local' }))).works.map(({ name }) => name),
    ['debian', 'debian-2', 'debian-3'],
  )
  const newer = { build: { ...build, skein: '0.7.0-cccccccccc' } }
  t.match(plan(installed([freshServer(1)]), newer), { servers: { length: 0 }, notes: [/skein server upgrade/] })
  t.match(plan(installed([freshServer(1)]), { ...newer, switchesVersion: true }).works, [
    { folder: /^0.7.0-cccccccccc-node-/, start: 'restart' },
  ])
})

t.test('settings arrive as they were given on every server, and a second plan is empty', async (t) => {
  const text = fc.string({ unit: fc.constantFrom(...' "\'\\$%`;#=-a{}ü'), maxLength: 12 })
  const property = fc.property(text, text, fc.integer({ min: 1, max: 4 }), fc.boolean(), (command, secret, count, hasUfw) => {
    const settings = { flags: { 'acme-directory': 'https://ca.example', 'acme-dns-command': command }, env: { TOKEN: secret } }
    const first = installed(
      freshServers(count).map((info) => ({ ...info, ufw: hasUfw ? [] : undefined })),
      { settings },
    )
    const all = installed([...first, freshServer(9)])
    const isRight = ({ unit }: ServerInfo) =>
      flagValue(unit?.expanded.flags ?? [], 'acme-dns-command') === command && unit?.expanded.env.TOKEN === secret
    return all.every(isRight) && plan(all, { settings }).servers.length + plan(all).servers.length === 0
  })
  await t.resolves(fc.assert(property, { seed: 62, numRuns: 40 }))
})

t.test('settings that a peer would refuse are refused first, without repeating a secret', async (t) => {
  const bad = [
    { flags: { dir: '/' } },
    { flags: { 'acme-email': 'a\nExecStart=secret' } },
    { env: { 'A=secret': 'b' } },
    { env: { SKEIN_JOIN: 'secret' } },
  ]
  for (const settings of bad)
    t.throws(() => checkSettings(settings), { code: 'ERR_SKEIN_INVALID_OPTION', message: /^(?!.*secret)/s })
  for (const flags of [{ 'trusted-proxy': 'all' }, { 'http-port': '70000' }, { 'acme-eab-kid': 'k' }, { 'acme-email': 'nobody' }])
    t.throws(() => plan([freshServer(1)], { settings: { flags } }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.notMatch(JSON.stringify(plan([freshServer(1)], { settings: { env: { TOKEN: 'secret' } } }).servers), 'secret')
  t.match(plan([freshServer(1)], { settings: { env: { TOKEN: 'secret' } } }).works[0]?.files[serverPaths.env], 'TOKEN="secret"')
})

t.test("ufw gets only what it lacks, and the user's own rules decide", async (t) => {
  // Columns: the existing rules, and those to add so that ports 80 and 443 are open and the peer 10.0.0.2 can reach port 7470.
  const cases = [
    [['ufw allow 22/tcp'], ['allow 80/tcp', 'allow 443/tcp', 'allow from 10.0.0.2 to any port 7470']],
    [['ufw allow 80,443/tcp', 'ufw allow 7470'], []],
    [['ufw deny 80/tcp', 'ufw allow 8443/tcp', 'ufw allow from 10.0.0.2 to any port 7470'], ['allow 443/tcp']],
    [
      ['ufw allow 80', 'ufw allow 443', 'ufw allow 7470/tcp', 'ufw allow from 10.0.0.22 to any port 7470'],
      ['allow from 10.0.0.2 to any port 7470'],
    ],
  ] as const
  for (const [present, rules] of cases) t.strictSame(missingRules(present, [80, 443], 7470, ['10.0.0.2']), rules)
  t.strictSame(plan([freshServer(1, { ufw: [] }), freshServer(2)], { firewall: false }).works[0]?.rules, [])
})

t.test('a removal is refused while the server holds volume data, and promotes a replacement for a manager', async (t) => {
  const servers = installed(freshServers(4))
  const nodes = (planInputOf(servers).cluster?.nodes ?? []).map((node) => ({ ...node, availability: 'active', tasks: 0 }) as Node)
  const leaver = { target: 'admin@h1', info: servers[0], failure: undefined, node: nodes[0], isKnown: true }
  // Removes the manager h1. `leavers` are the servers to remove, `staying` the other nodes, and `copies` the volume snapshots.
  // `cluster` is undefined if the cluster cannot be reached.
  const base: ServerRemoval = {
    leavers: [leaver],
    cluster: 'c1',
    staying: nodes.slice(1),
    volumes: [],
    copies: [],
    purge: false,
    force: false,
  }
  const volumes = [{ name: 'db', namespace: 'shop', node: 'id-h1', copies: [] }]
  const dead = [{ ...leaver, info: undefined, failure: new Error('no route'), node: { ...nodes[0], state: 'down' } as Node }]
  // Columns: how the removal differs from `base`, and why it is refused. /^$/ means that it is allowed.
  const cases: readonly (readonly [Partial<ServerRemoval>, RegExp])[] = [
    [{}, /^$/],
    [{ volumes, force: true, purge: true }, /move it first: skein volume move db --to NODE --namespace shop$/],
    [{ volumes: [{ name: 'site', node: 'id-h1', isUnchanged: true, copies: [] }] }, /^$/],
    [{ volumes, staying: [] }, /--force, which keeps the data .*skein volume rm db/],
    [{ volumes, staying: [], force: true }, /^$/],
    [{ leavers: dead }, /no route; .*--force/],
    [{ leavers: dead, volumes, force: true }, /^$/],
    [{ cluster: undefined, purge: true }, /cannot be asked which data --purge would delete/],
    [{ cluster: undefined, purge: true, force: true }, /^$/],
    [{ cluster: undefined, purge: true, leavers: [leaver, { ...leaver, info: freshServer(2) }] }, /^$/],
    [{ cluster: 'c2' }, /use that cluster's context/],
  ]
  for (const [more, message] of cases) t.match(removalBlockers({ ...base, ...more }).join(), message)
  const displayed = removalPlan({ ...base, copies: [{ nodeName: 'h1', volumes: ['db'] }] })
  t.match(displayed, {
    servers: [{ target: 'h4', steps: ['become a manager'] }, { target: 'admin@h1' }],
    notes: [/snapshot of db/],
  })
  t.strictSame(removalPlan({ ...base, leavers: dead, volumes }).servers[1]?.steps, [
    'remove the manager h1',
    'LEAVE BEHIND the data of db',
    'forget it; it is not responding',
  ])
  const copy = { node: 'id-h1', nodeName: 'h1', driver: 'local', mountpoint: '/old', labels: {} }
  const adopted = { name: 'old', node: 'id-h1', copies: [copy] }
  const data = ['db', '/skein-files/a@web.1', '/srv/files@web.1'].map((name) => ({ ...volumes[0]!, name }))
  t.match(removalPlan({ ...base, staying: [], purge: true, force: true, volumes: [...data, adopted] }).servers[0]?.steps, [
    'DELETE the data of db',
    'DELETE the data of /skein-files/a@web.1',
    'LEAVE BEHIND the data of /srv/files@web.1',
    'LEAVE BEHIND the data of old',
  ])
  const alias = { ...leaver, target: 'prod', info: undefined, node: undefined }
  const warnings = warningsOf({ ...base, leavers: [alias], staying: dead.map(({ node }) => node) })
  t.match(warnings[1], 'if it was prod, run skein node rm h1')
  t.match(removalPlan({ ...base, staying: nodes.slice(1, 3) }).notes, [/two managers are left/])
})

t.test('a worker whose certificate has expired is restarted with a join string, and keeps its directory', async (t) => {
  const servers = installed(freshServers(2))
  const { cluster, wallMs } = planInputOf(servers)
  const endingIn = (ms: number) => {
    const nodes = cluster?.nodes?.map((node) =>
      node.role === 'worker' ? { ...node, certificateEnds: new Date(wallMs + ms) } : node,
    )
    return plan(servers, { cluster: { id: 'c1', nodes } })
  }
  t.match(endingIn(-1).works, [{ start: undefined }, { start: 'join', isNew: false, asideAs: undefined }])
  t.match(endingIn(-1).servers, [{ steps: [/renew its certificate/] }])
  t.strictSame(endingIn(1).servers, [])
})

t.test('a stopped member starts with the given join string, and a running one is left alone', async (t) => {
  const running = installed(freshServers(2))
  const stopped = running.map((info) => ({ ...info, unit: info.unit && { ...info.unit, isActive: false } }))
  const rejoins = { start: 'join', isNew: false, asideAs: undefined }
  t.match(plan(stopped, { hasJoinString: true }).works, [rejoins, rejoins])
  t.match(plan(stopped).works, [{ start: 'resume' }, { start: 'resume' }])
  t.strictSame(plan(running, { hasJoinString: true }).servers, [])
})

t.test('an expired worker is upgraded only if its version is below the minimum', async (t) => {
  const newest = '0.11.0-c'
  for (const [skein, expected] of Object.entries({ '0.9.0-a': newest, '0.10.0-a': '0.10.0-a' })) {
    const servers = installed(freshServers(2), { build: { ...build, skein } })
    const nodes = planInputOf(servers).cluster?.nodes?.map((node) => ({ ...node, certificateEnds: new Date(0) }))
    const { works } = plan(servers, { cluster: { id: 'c1', nodes }, build: { ...build, skein: newest } })
    t.match(works, [{ folder: skein }, { folder: expected, start: 'join' }])
  }
})
