/**
 * Tests DNS on routed networks, where each task has its own IP address that other nodes can reach. A virtual address leads to the
 * node's proxy instead. In the cases, "members" are tasks of the queried service, and a slot is one replica, such as `db-2`.
 */
import dns from 'dns-packet'
import t from 'tap'
import { toDocker, toSkein } from '../../../../lib/frontends/docker-api/service-spec/translate.js'
import type { CatalogService, CatalogTask } from '../../../../lib/model/traffic/catalog.js'
import { subnetOf } from '../../../../lib/model/traffic/subnet.js'
import { Catalog, namesOn } from '../../../../lib/runtime/discovery/index.js'
import { encodeDnsAnswer, readQuery } from '../../../../lib/runtime/ingress/proxy/names/dns-messages.js'
import { resolveDnsName } from '../../../../lib/runtime/ingress/proxy/names/resolve-name.js'
import { RoutedNames } from '../../../../lib/runtime/ingress/proxy/names/routed-names.js'

const [db, app] = ['db0000000000', 'app000000000']
/**
 * `isHeld`: the task has an address, but waits for its predecessor or a restart delay. `isAway`: the skein process on its node is
 * absent, although the container may still run.
 */
type TaskShape = Partial<CatalogTask> & { slot?: number; hostname?: string; isHeld?: true; octet?: number }

/**
 * Resolves `name` for a task of the service `from`. `shapes` describes the tasks of `db`, where index N has the address
 * 10.1.0.N+1, and `service` overrides its settings. In a service's `hostname`, `#` stands for the slot. Returns the answer
 * without the prefix `10.1.0.`, '' for an empty answer, or undefined if the query would be forwarded.
 */
function query(name: string, from: string, shapes: readonly TaskShape[], service: Partial<CatalogService> = {}, isRouted = true) {
  const common = { networks: [{ id: 'net', name: 'shop_net' }], ports: [], stack: 'shop' }
  const services = [
    { id: db, name: 'shop_db', hostname: 'db-#', ...common, ...service },
    { id: app, name: 'shop_app', ...common, ...(service.stack && { hostname: 'db-#' }) },
  ]
  const tasks = shapes.map((shape, at): CatalogTask => {
    const { slot = at + 1, hostname = `db-${slot}`, isHeld, octet = at + 1, ...rest } = shape
    const routed = { addresses: { net: `10.1.0.${octet}` }, hostname, ...(isHeld && { isHeld }) }
    return {
      id: `${db}.${slot}.${at + 1}`,
      service: db,
      node: 'n',
      address: '',
      state: 'ready',
      ...(isRouted && { routed }),
      ...rest,
    }
  })
  const catalog = new Catalog()
  catalog.apply({ isComplete: true, services, tasks, removed: [] })
  const network = {
    names: namesOn('net', services),
    routed: isRouted ? new RoutedNames({ network: 'net', subnet: subnetOf('10.1.0.0/20') }, services, catalog) : undefined,
    virtualAddressOf: (owner: string) => `virtual ${owner}`,
    containerAddressOf: () => undefined,
  }
  const found = resolveDnsName(name, { task: { id: `${from}.9.9`, service: from }, networks: [network] }, catalog)
  return found && (found.pointer ?? found.addresses.join().replaceAll('10.1.0.', ''))
}

const [ready, starting, draining] = [{}, { state: 'starting' }, { state: 'draining' }] as const
/** A stop-first successor that shares the first task's address. */
const successor = { ...starting, slot: 1, octet: 1, isHeld: true } as const
/** A canary whose share of the traffic is 0. */
const withheld = { ...starting, isWithheld: true }
/** A service that may scale to zero. Its connections must pass through the proxy, which wakes it. */
const sleeps = { isAlwaysProxied: true, wakeTimeoutMs: 1 } as const

const cases: readonly (readonly [what: string, question: Parameters<typeof query>, answer: string | undefined])[] = [
  ['others see the ready tasks', ['tasks.db', app, [ready, starting, draining, ready]], '1,4'],
  ['and the starting ones if none is ready', ['tasks.db', app, [starting, starting, { ...starting, isHeld: true }]], '1,2'],
  ['members see starting tasks too', ['tasks.db', db, [ready, starting, draining]], '1,2'],
  ['a canary without traffic is hidden from others', ['tasks.db', app, [withheld]], ''],
  ['but not from members', ['tasks.db', db, [ready, withheld]], '1,2'],
  ['a container whose peer is away still counts', ['tasks.db', app, [ready, { ...draining, isAway: true }]], '1,2'],
  ['the task list of a sleeping service leads to the proxy', ['tasks.db', app, [], sleeps], 'virtual shop_db'],
  ['a service has a virtual address', ['db', app, [ready]], 'virtual shop_db'],
  ['unless it has dnsrr', ['db', app, [ready, starting], { isDnsrr: true }], '1'],
  ['which a service that may sleep ignores', ['db', app, [ready], { ...sleeps, isDnsrr: true }], 'virtual shop_db'],
  ['and so does an ordinary network', ['db', app, [ready], { isDnsrr: true }, false], 'virtual shop_db'],
  ['a slot name reaches a starting task', ['db-2', app, [ready, starting]], '2'],
  ['a ready task of the slot wins', ['db-1', app, [draining, { slot: 1 }, { ...starting, slot: 1 }]], '2'],
  ["another stack's member does not fill an empty slot", ['db-1', app, [ready], { name: 'test_db', stack: 'test' }], ''],
  ['an empty slot is not forwarded', ['db-7', app, [ready]], ''],
  ['any host name resolves', ['mq.h2.test', app, [ready, { ...starting, hostname: 'mq.h2.test' }]], '2'],
  ['and is not forwarded while its task is absent', ['mq.h2.test', app, [], { dottedHostname: 'mq.h2.test' }], ''],
  ['nor is that of an empty slot', ['mq-7.test', app, [], { dottedHostname: 'mq-#.test' }], ''],
  ['unlike other names of its domain', ['www.test', app, [], { dottedHostname: 'mq-#.test' }], undefined],
  ['and on an ordinary network', ['mq.h2.test', app, [], { dottedHostname: 'mq.h2.test' }, false], undefined],
  ['also with the network', ['db-1.shop_net', app, [ready]], '1'],
  ['a fixed host name means the container', ['pg', app, [{ ...starting, hostname: 'pg' }], { hostname: 'pg' }], '1'],
  ['and nothing while it has no task', ['pg', app, [], { hostname: 'pg' }], ''],
  ["a service's name wins over a host name", ['db', app, [{ hostname: 'db' }], { hostname: 'db' }], 'virtual shop_db'],
  ["also another service's", ['app', db, [{ hostname: 'app' }], { hostname: 'app' }], 'virtual shop_app'],
  ['a task name', [`shop_db.1.${db}.1.1`, app, [starting]], '1'],
  ['a reverse lookup', ['2.0.1.10.in-addr.arpa', app, [ready, starting]], 'db-2'],
  [
    'a reverse lookup gives the task name if two tasks share a host name',
    ['1.0.1.10.in-addr.arpa', app, [ready, { slot: 1 }]],
    `shop_db.1.${db}.1.1`,
  ],
  [
    "it gives a host name that is also the service's, if that resolves to this address alone",
    ['1.0.1.10.in-addr.arpa', app, [{ hostname: 'db' }], { isDnsrr: true }],
    'db',
  ],
  ['but not one that resolves to a virtual address', ['1.0.1.10.in-addr.arpa', app, [{ hostname: 'db' }]], `shop_db.1.${db}.1.1`],
  [
    'or to other replicas too',
    ['1.0.1.10.in-addr.arpa', app, [{ hostname: 'db' }, ready], { isDnsrr: true }],
    `shop_db.1.${db}.1.1`,
  ],
  ['a shared address is listed once', ['tasks.db', db, [ready, successor]], '1'],
  ['it keeps its host name', ['1.0.1.10.in-addr.arpa', app, [ready, successor]], 'db-1'],
  ['which is that of the running task', ['1.0.1.10.in-addr.arpa', app, [ready, { ...successor, hostname: 'new' }]], 'db-1'],
  ['a reverse lookup of an unused address is not forwarded', ['9.0.1.10.in-addr.arpa', app, [ready]], ''],
  ['a reverse lookup outside the subnet is forwarded', ['9.0.2.10.in-addr.arpa', app, [ready]], undefined],
  ['on an ordinary network, members find a starting slot', ['db-1', db, [starting], {}, false], `virtual ${db}.1.1`],
  ['and others do not', ['db-1', app, [starting], {}, false], ''],
]

t.test('each name resolves to the expected answer', async (t) => {
  for (const [what, question, expected] of cases) t.equal(query(...question), expected, what)
})

t.test('a reverse answer is a valid message', async (t) => {
  const reply = (type: 'PTR' | 'A') => {
    const query = readQuery(dns.encode({ type: 'query', id: 7, questions: [{ type, name: '2.0.1.10.in-addr.arpa' }] }))!
    return dns.decode(encodeDnsAnswer(query, { addresses: [], pointer: 'db-2', ttlSeconds: 1 }, 'udp'))
  }
  t.match(reply('PTR'), { id: 7, rcode: 'NOERROR', answers: [{ type: 'PTR', data: 'db-2', ttl: 1 }] })
  t.same(reply('A').answers, [])
})

t.test("dnsrr from Docker's API takes effect only on a routed network", async (t) => {
  const sent = { Name: 'db', TaskTemplate: { ContainerSpec: { Image: 'db' } }, EndpointSpec: { Mode: 'dnsrr' as const } }
  const [plain, { spec, warnings }] = [toSkein(sent), toSkein(sent, undefined, { isRouted: true })]
  t.same([plain.spec.endpointMode, plain.warnings.length, spec.endpointMode, warnings], [undefined, 1, 'dnsrr', []])
  t.equal(toDocker({ spec, desired: 1 }).EndpointSpec?.Mode, 'dnsrr')
  const back = toSkein({ ...sent, EndpointSpec: { Mode: 'vip' } }, { spec, desired: 1 }, { isRouted: true })
  t.equal(back.spec.endpointMode, undefined)
})
