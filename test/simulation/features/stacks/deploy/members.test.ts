/**
 * Tests that no command on a stack takes the majority from clustered software, here three members of etcd on a routed network.
 * The judge counts the running containers throughout each command, and knows nothing of how skein protects them.
 */
import t from 'tap'
import { setAside } from '../../../../../lib/model/traffic/handover.js'
import { type DeploySite, onSite } from './site.js'

const prune = { prune: true }
const rejection = { code: 'ERR_SKEIN_PRECONDITION', detail: { reason: 'availability-at-risk' } }
const member = (volume: string, more = {}, deploy = {}) => ({
  image: 'registry.test/etcd:v1',
  volumes: [`${volume}:/data`],
  deploy: { update_config: { monitor: '1s' }, ...deploy },
  ...more,
})
const [a, b, c] = [member('a'), member('b'), member('c')]
const stackOf = (services: object) => ({
  name: 'db',
  text: JSON.stringify({
    services,
    volumes: { a: {}, b: {}, c: {}, d: {}, slot: { name: 'data-{{.Task.Slot}}' } },
    networks: { default: { 'x-skein-routed': true } },
  }),
})

/** Deploys the services. The simulated hosts have no WireGuard, so the test reports for them that it works. */
function withGroup(services: object, play: (site: DeploySite) => Promise<void>): Promise<void> {
  return onSite(1, async (site) => {
    await site.admin.networks.create({ name: 'first', routed: true })
    for (const { id } of (await site.admin.nodes.list()).items) {
      const publicKey = `${Buffer.alloc(32, id).toString('base64')}`
      const report = { publicKey, port: 7471, obstacle: '', clashes: [], unreachable: [], confirmed: 1e6 }
      await site.terminal.caller.call('networks.report', { ref: id, report }, { requestId: id, deadlineMs: 10_000 })
    }
    await site.admin.stacks.deploy(stackOf(services))
    await play(site)
  })
}

/** The fewest members that run at once until the command has ended. */
async function fewestDuring(site: DeploySite, command: Promise<unknown>): Promise<number> {
  const count = () => site.running().filter((name) => !name.includes('heir')).length
  let [fewest, isOver] = [count(), false]
  const ended = command.finally(() => {
    isOver = true
  })
  ended.catch(() => undefined)
  for (; !isOver; await site.sleep(10)) fewest = Math.min(fewest, count())
  await ended
  return fewest
}

const bound = (port: number) => member('a', { volumes: [], ports: [{ target: 2379, published: port, mode: 'host' }] })
const everywhere = member('a', {}, { mode: 'global' })
const replicas = member('slot', {}, { replicas: 3 })
const endMajority = {
  'a rename of two members': [
    { a, b, c },
    { x: a, y: b, c },
  ],
  'a rename of two members with host ports': [
    { a: bound(1001), b: bound(1002), c },
    { x: bound(1001), y: bound(1002), c },
  ],
  'a rename of a service with three replicas': [{ a: replicas }, { x: replicas }],
  'a rename of a global service': [{ a: everywhere }, { x: everywhere }],
  'a swap of two volumes': [
    { a, b, c },
    { a: b, b: a, c },
  ],
} as const

for (const [change, [before, after]] of Object.entries(endMajority))
  t.test(`${change} is rejected until the services are stopped`, (t) =>
    withGroup(before, async (site) => {
      const { stacks, services } = site.admin
      const [running, history] = [site.running(), (await stacks.history('db')).items]
      await t.rejects(stacks.plan(stackOf(after), prune), rejection)
      const deploy = stacks.deploy(stackOf(after), prune)
      t.equal(await fewestDuring(site, t.rejects(deploy, rejection)), 3)
      t.strictSame([site.running(), (await stacks.history('db')).items], [running, history])
      const [, names = ''] = /skein service stop (.+), and deploy with --start/.exec(await deploy.then(String, String)) ?? []
      t.match(await site.terminal.run(`service stop ${names}`), { isDone: true })
      await stacks.deploy(stackOf(after), { ...prune, start: true })
      t.equal(site.running().length, 3)
      t.strictSame((await services.list()).items.map(({ name }) => name.slice(3)).sort(), Object.keys(after).sort())
    }),
  )

const heir = member('d', { image: 'registry.test/app:v1' })
const [holder, bare] = [member('d'), member('d', { volumes: [] })]
const edited = member('a', { environment: { PEER: 'z' } })
const afterA = { depends_on: ['a'] }
/** The stack, then the update that has to go first, and then the rest. */
const awaitUpdate = {
  'a member that passes on a volume while another is renamed': [
    { a: holder, b, c },
    { a: bare, b, c, heir },
    { a: bare, b, z: c, heir },
  ],
  'a dependency of a member that passes on a volume': [
    { a, b: { ...holder, ...afterA }, c },
    { a: edited, b: { ...holder, ...afterA }, c },
    { a: edited, b: { ...bare, ...afterA }, c, heir },
  ],
} as const

for (const [change, [before, first, after]] of Object.entries(awaitUpdate))
  t.test(`the update of ${change} needs a deploy of its own`, (t) =>
    withGroup(before, async (site) => {
      const deploy = (services: object) => site.admin.stacks.deploy(stackOf(services), prune)
      await t.rejects(deploy(after), { ...rejection, message: /update db_a in a deploy of its own/ })
      for (const services of [first, after]) t.equal(await fewestDuring(site, deploy(services)), 2)
    }),
  )

t.test('a stopped stack renames all members, and a rollback of that only warns', (t) =>
  withGroup({ a, b, c }, async (site) => {
    const { stacks } = site.admin
    await stacks.stop('db')
    await stacks.deploy(stackOf({ x: a, y: b, z: c }), { ...prune, start: true })
    t.strictSame(site.running(), ['db_x:v1', 'db_y:v1', 'db_z:v1'])
    t.match(JSON.stringify((await stacks.rollback('db')).warnings), /db_x, db_y, db_z: a rename stops members at once/)
    t.strictSame(site.running(), ['db_a:v1', 'db_b:v1', 'db_c:v1'])
  }),
)

t.test('one rename in each deploy keeps the majority, although the other members learn the new name', (t) => {
  const named = (...names: string[]) =>
    Object.fromEntries(names.map((name, at) => [name, member('abc'.charAt(at), { environment: { PEERS: names.join() } })]))
  return withGroup(named('a', 'b', 'c'), async (site) => {
    for (const names of ['abz', 'ayz', 'xyz'])
      t.equal(await fewestDuring(site, site.admin.stacks.deploy(stackOf(named(...names)), prune)), 2, names)
    t.strictSame(site.running(), ['db_x:v1', 'db_y:v1', 'db_z:v1'])
  })
})

t.test('a member waits for its update until the renamed one has been created', (t) =>
  withGroup({ a, b, c }, async (site) => {
    const idle = Array.from({ length: 30 }, (_, at) => [`idle${at}`, { image: 'registry.test/app:v1', deploy: { replicas: 0 } }])
    const next = stackOf({ a: member('a', { environment: { PEER: 'z' } }), b, ...Object.fromEntries(idle), z: c })
    t.equal(await fewestDuring(site, site.admin.stacks.deploy(next, prune)), 2)
  }),
)

t.test('the other members wait for their update while a failed rename is undone', (t) =>
  withGroup({ a, b, c }, async (site) => {
    const z = member('c', { image: 'registry.test/etcd:bad' }, { restart_policy: { condition: 'none' } })
    const deploy = site.admin.stacks.deploy(stackOf({ z, a: member('a', { environment: { PEER: 'z' } }), b }), {
      ...prune,
      deadlineMs: 40_000,
    })
    const recovered = t
      .rejects(deploy)
      .then(() => site.until(async () => (await site.admin.services.get('db_a')).rollout?.phase === 'completed'))
    t.equal(await fewestDuring(site, recovered), 2)
    t.strictSame(site.running(), ['db_a:v1', 'db_b:v1', 'db_c:v1'])
  }),
)

t.test('a renamed member may depend on members that the deploy updates', (t) =>
  withGroup({ a, b, c }, async (site) => {
    const next = stackOf({ a: member('a', { environment: { PEER: 'z' } }), b, z: member('c', { depends_on: ['a', 'b'] }) })
    t.equal(await fewestDuring(site, site.admin.stacks.deploy(next, prune)), 2)
  }),
)

t.test('while a member is down, only that member can be renamed', (t) =>
  withGroup({ a, b, c }, async ({ admin: { stacks, services } }) => {
    await services.stop('db_c')
    await t.rejects(stacks.deploy(stackOf({ x: a, b, c }), prune), { ...rejection, message: /1 of 3 members/ })
    t.match(await stacks.deploy(stackOf({ a, b, z: c }), prune), { removed: ['db_c'] })
  }),
)

t.test('a member that an unfinished rename has stopped counts as down', (t) =>
  withGroup({ a, b, c }, async ({ admin: { stacks, services } }) => {
    const { id, spec, version } = await services.get('db_c')
    await services.replace(id, setAside(spec), version)
    await t.rejects(stacks.plan(stackOf({ a, y: b, z: c }), prune), { ...rejection, message: /1 of 3 members/ })
  }),
)

t.test('a group of two has no majority to keep', (t) =>
  withGroup({ a, b }, async ({ admin: { stacks } }) => {
    t.match(await stacks.deploy(stackOf({ x: a, y: b }), prune), { removed: ['db_a', 'db_b'] })
  }),
)

t.test('other commands that replace all members keep the majority', (t) =>
  withGroup({ a, b, c }, async (site) => {
    const { stacks } = site.admin
    t.equal(await fewestDuring(site, stacks.restart('db')), 2, 'a restart')
    t.equal(await fewestDuring(site, stacks.deploy(stackOf({ a, b, c }), { recreate: true })), 2, '--force-recreate')
    const withoutVolume = member('a', { volumes: [] })
    const vacated = stackOf({ a: withoutVolume, b: a, c })
    t.equal(await fewestDuring(site, stacks.deploy(vacated)), 2, 'a volume that passes to another member')
  }),
)
