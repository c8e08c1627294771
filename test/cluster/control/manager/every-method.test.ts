/**
 * Tests authorisation and namespace isolation by calling every RPC method and stream with every access key role. The keys belong
 * to the namespace `shop`. They must learn nothing about the namespace `rival`, or about `default`, whose objects are named
 * `olden`. Values that a viewer must not see contain `hush`.
 *
 * `sampleOf(method, ref)` builds sample parameters that refer to the object `ref`.
 */
import '../../../support/short-watch.js'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { inspect } from 'node:util'
import t from 'tap'
import { limitConcurrency } from '../../../../lib/base/async/limit-concurrency.js'
import { systemClock, systemRandom } from '../../../../lib/base/system.js'
import { ClientLinks } from '../../../../lib/control/client/connection/client-links.js'
import { LinkCaller } from '../../../../lib/control/client/connection/link-caller.js'
import { ManagerSelector } from '../../../../lib/control/client/connection/manager-selector.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { type Change, type Cluster, connect, inlineDriver, type KeyRole } from '../../../../lib/index.js'
import { keyRoles } from '../../../../lib/model/tenants/access-key.js'
import { type AnyMethod, isStream, type MethodResult, methodNames, traitsOf } from '../../../../lib/protocol/contract/control.js'
import { startPeer } from '../../../support/cluster.js'
import { freePorts } from '../../../support/ports.js'
import { sampleOf } from '../../method-samples.js'

const [viewer, coordinator, deployer, admin] = keyRoles

/**
 * Each method's allowed callers, as in docs/guides/access.md. Written independently of the methods' declarations. The first match
 * applies.
 */
const rights: readonly (readonly [RegExp, readonly KeyRole[] | 'the cluster’s admin' | 'no key'])[] = [
  [
    /^(images\.(credentials|progress)|volumes\.(admit|confirm)|(files|networks)\.report|services\.wake|blobs\.locate|access\.used|audit\.report|webhook\.alarm|(topics|queues)\.handover|backups\.marker)$/,
    'no key',
  ],
  [/^(volumes\.evacuate|blobs\.check|networks\.setPool|rebuild\.\w+)$/, 'the cluster’s admin'],
  [/^(status|watch|access\.self|(namespaces|queues)\.(get|list))$/, keyRoles],
  [
    /^(logs|events\.list|routes\.(why|confirm)|rollouts\.versions|stacks\.history|(configs|images|certificates|problems)\.list|tasks\.(addresses|containers|stats|why))$/,
    [viewer, deployer, admin],
  ],
  [/^(services|tasks|networks|nodes)\.(get|list|endpoints|planRebalance)$/, [viewer, deployer, admin]],
  [
    /^(namespaces\.check|stacks\.(survey|unnamedVolumes|memory|prepareImages|recordBuild|down|move|openFiles|feedFiles))$/,
    [deployer, admin],
  ],
  [/^(usage\.\w+|backups\.status)$/, [viewer, deployer, admin]],
  [/^caches\.status$/, keyRoles],
  [/^cache\.batch$/, [coordinator, deployer, admin]],
  [/^(invite|backup|caches\.configure|(backups|tokens|ca|webhook|nodes|hosts|namespaces)\.\w+)$/, 'the cluster’s admin'],
  [/^(machines\.remove|duties\.evict|(access|audit|registries)\.\w+)$/, [admin]],
  [/^(lease|(kv|leases|claims|runs|duties|topics|machines|queues)\.\w+)$/, [coordinator, deployer, admin]],
  [
    /^(services|rollouts|releases|routes|certificates|tasks|secrets|configs|networks|volumes|images|builds|blobs)\.\w+$/,
    [deployer, admin],
  ],
]
const rightsOf = (method: AnyMethod) => rights.find(([pattern]) => pattern.test(method))?.[1]

const serve = async ({ signal }: { readonly signal: AbortSignal }) => void (await once(signal, 'abort'))
const peer = await startPeer(t, { drivers: [inlineDriver({ functions: { serve } })] })
const since = (await peer.services.list()).version

/** Creates objects of many kinds, each with `name` in its name and data. Returns their ids, with a task id last. */
async function populate(cluster: Cluster, name: string): Promise<readonly string[]> {
  const [data, [port = 0]] = [`${name}-hush`, await freePorts(1)]
  const made = [
    await cluster.secrets.create({ name, data }),
    await cluster.configs.create({ name, data }),
    await cluster.networks.create({ name }),
    await cluster.access.create({ name, role: 'viewer' }),
  ]
  if (name !== 'olden') await peer.namespaces.update(name, { ports: [String(port)] })
  const task = { driver: 'inline', command: ['serve'], env: { A: data }, payload: data, resources: { reserve: { cpus: 0.01 } } }
  const spec = { name, task, update: { monitorMs: 0 }, routes: [{ host: `${name}.test`, port, redirectTo: `www.${name}.test` }] }
  const { id, version } = await cluster.services.create(spec)
  await cluster.services.replace(id, { ...spec, task: { ...task, env: { B: data } } }, version, { wait: true })
  await cluster.kv.put(name, data)
  const lock = await cluster.locks.acquire(name)
  lock.signal.addEventListener('abort', lock.release)
  await createQueue(cluster, name).add(data, { id: name })
  await createQueue(cluster, name).schedule(name, data, { everyMs: 86_400_000 })
  return [...made.map((each) => each.id), id, `${id}.1.1`]
}

for (const name of ['shop', 'rival']) await peer.namespaces.create({ name, allow: ['all'], hosts: [`${name}.test`] })
await populate(peer.namespace('shop'), 'shop')
const foreign = { rival: await populate(peer.namespace('rival'), 'rival'), default: await populate(peer, 'olden') }
const foreignNames = new RegExp(['rival', 'olden', ...Object.values(foreign).flat()].join('|'))

async function keyOf(role: KeyRole, namespace: string | undefined): Promise<string> {
  return (await peer.access.create({ name: `the-${role}`, role, namespace })).key
}

/** Connects before the calls begin, because their load on this process would count against the handshake's timeout. */
async function callerOf(key: string): Promise<LinkCaller> {
  const links = new ClientLinks({ clock: systemClock }, key)
  t.teardown(() => links.stop())
  await links.open(undefined)
  return new LinkCaller({
    clock: systemClock,
    random: systemRandom,
    choice: new ManagerSelector(links),
    stopping: links.stopping,
  })
}

const tenants = await Promise.all(
  keyRoles.map(async (role) => {
    const key = await keyOf(role, 'shop')
    return { role, key, caller: await callerOf(key) }
  }),
)

/** Makes one call. Returns the error code, or `answered` on success, and the whole response or error as text. */
async function attempt(caller: LinkCaller, method: AnyMethod, params: unknown, namespace?: string) {
  const format = (value: unknown) =>
    inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null }) +
    JSON.stringify(value, (_, each) => (each instanceof Uint8Array ? Buffer.from(each).toString() : each))
  try {
    if (!isStream(method)) {
      const head = { requestId: randomUUID(), deadlineMs: 30_000, namespace }
      const response = await caller.call(method, params as never, head)
      // The audit log also records this test's own calls, including the foreign names that they sent.
      const ofOthers = () => (response as MethodResult<'audit.list'>).items.filter(({ by }) => !by.startsWith('key shop/'))
      return { code: 'answered', text: format(method === 'audit.list' ? ofOthers() : response) }
    }
    for await (const item of caller.stream(method, params as never, undefined, { namespace }))
      return { code: 'answered', text: format(item) }
    return { code: 'answered', text: '' }
  } catch (error) {
    const { code, message, detail } = error as { code: string; message: string; detail: unknown }
    return { code, text: message + format(detail) }
  }
}

async function stateOf(cluster: Cluster): Promise<unknown> {
  const lists = [cluster.services.list(), cluster.secrets.list(), cluster.configs.list(), cluster.networks.list()]
  const comparable = (item: object) => ('spec' in item ? item.spec : item)
  return [
    ...(await Promise.all(lists)).map(({ items }) => items.map(comparable)),
    [await cluster.kv.get('rival'), await cluster.kv.get('olden')],
    (await cluster.queues.list()).items.map(({ counts, isPaused, schedules }) => [counts, isPaused, schedules]),
    (await cluster.access.list()).items.map(({ id }) => id),
  ]
}

t.test('every method has a line in the table of rights', async (t) => {
  t.same(
    methodNames.filter((method) => rightsOf(method) === undefined),
    [],
  )
})

t.test('a watch shows each role only the kinds of object that it may read, and hides values from a viewer', async (t) => {
  const last = await peer.namespace('shop').kv.put('last', 'x')
  await peer.namespace('shop').networks.create({ name: 'last' })
  await peer.nodes.label(peer.id, { last: 'x' })
  for (const { role, key } of tenants) {
    await using client = await connect(key)
    const changes: Change[] = []
    for await (const change of client.watch({ since })) {
      changes.push(change)
      if (
        change.type === 'set' &&
        (role === coordinator ? change.version >= last : change.kind === 'node' && change.version > last)
      )
        break
    }
    const kinds = [...new Set(changes.flatMap((each) => ('kind' in each ? each.kind : [])))].sort()
    const expected = { viewer: 'network node service task', coordinator: 'kv' }[role as string] ?? 'kv network node service task'
    t.equal(kinds.join(' '), expected, role)
    t.notMatch(JSON.stringify(changes), foreignNames)
    t.equal(JSON.stringify(changes).includes('hush'), role === deployer || role === admin)
    if (role === viewer) await t.rejects(client.kv.watch('')[Symbol.asyncIterator]().next(), { code: 'ERR_SKEIN_FORBIDDEN' })
    if (role !== viewer) continue
    const own = (await client.tasks.list()).items.filter(({ desired, node }) => desired === 'running' && node).length
    const { tasks, load } = await client.nodes.get(peer.id)
    t.strictSame([tasks, load], [own, undefined], 'a node counts only the tasks of this namespace')
  }
})

t.test('each role may call exactly its methods, and learns and changes nothing of another namespace', async (t) => {
  const others = [peer.namespace('rival'), peer.namespace('default')]
  const before = await Promise.all(others.map(stateOf))
  const violations = new Set<string>()
  const tryMethod = async (method: AnyMethod, { role, caller }: (typeof tenants)[number]): Promise<void> => {
    const allowed = rightsOf(method)
    const may = Array.isArray(allowed) && allowed.includes(role)
    const request = async (ref: string, namespace?: string) => {
      const { code, text } = await attempt(caller, method, sampleOf(method, ref), namespace)
      // An error may repeat what the caller has sent.
      const learned = [ref, namespace ?? ref].reduce((rest, sent) => rest.replaceAll(sent, ''), text)
      if (foreignNames.test(learned)) violations.add(`${method} tells of another namespace: ${text.slice(0, 300)}`)
      if (role === viewer && text.includes('hush')) violations.add(`${method} shows a viewer a value`)
      return code
    }
    const [own, ...inOtherNamespaces] = await Promise.all([
      request('shop'),
      request('rival', 'rival'),
      request('olden', 'default'),
    ])
    if ((own === 'ERR_SKEIN_FORBIDDEN') === may) violations.add(`${method} as ${role}: ${own}`)
    if (inOtherNamespaces.some((code) => code !== 'ERR_SKEIN_FORBIDDEN'))
      violations.add(`${method} as ${role} in another namespace: ${inOtherNamespaces}`)
    if (!may) return
    await request('shop', '*')
    // Testing the least privileged role is enough, because the others reach the same handler.
    if (role !== allowed[0]) return
    // A foreign name or id in `refs` must get the same error as `none`, which does not exist, so that its existence is not
    // revealed.
    const expectSameAsMissing = async (none: string, refs: readonly string[]) => {
      const [expected, ...codes] = await Promise.all([none, ...refs].map((ref) => request(ref)))
      if (codes.some((code) => code !== expected))
        violations.add(`${method} answers ${codes} for foreign objects, and ${expected} for none`)
    }
    await Promise.all([
      expectSameAsMissing('nobody', ['rival', 'olden']),
      expectSameAsMissing('0aaaaaaaaaaa', foreign.rival.slice(0, -1)),
      expectSameAsMissing('0aaaaaaaaaaa.1.1', foreign.rival.slice(-1)),
    ])
  }
  // All calls at once would use up each other's deadlines on a busy machine.
  const limit = limitConcurrency(32)
  const tryAll = (methods: readonly AnyMethod[]) =>
    Promise.all(methods.flatMap((method) => tenants.map((tenant) => limit(() => tryMethod(method, tenant)))))
  const writes = methodNames.filter((method) => traitsOf(method).effect === 'write')
  // These make objects of the caller's own under the foreign names, which another method would then find.
  const creating = writes.filter((method) => /\.(create|ensure|puts?|increment|transaction|login|reserve|add)$/.test(method))
  await tryAll(methodNames.filter((method) => !writes.includes(method)))
  await tryAll(writes.filter((method) => !creating.includes(method)))
  for (const method of creating) await tryAll([method])
  t.same([...violations], [])
  t.strictSame(await Promise.all(others.map(stateOf)), before)
})

t.test('a cluster-wide admin key is authorised for every method except those reserved for peers', async (t) => {
  const caller = await callerOf(await keyOf(admin, undefined))
  // The parameters are invalid, so an authorised call fails validation and changes nothing.
  const codes = await Promise.all(
    methodNames.map(async (method) => (await attempt(caller, method, { no: 'sense' }, 'rival')).code),
  )
  const expected = (method: AnyMethod) => (rightsOf(method) === 'no key' ? 'ERR_SKEIN_FORBIDDEN' : 'ERR_SKEIN_INVALID_OPTION')
  t.same(
    methodNames.filter((method, index) => codes[index] !== expected(method)),
    [],
  )
})
