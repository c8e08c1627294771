/**
 * Tests service discovery on a node: DNS names, the virtual addresses that they resolve to, and the environment variables that
 * give a task the addresses of other services. The catalog is the node's list of services and tasks. A name such as `shop_web` is
 * the service `web` of the stack `shop`.
 */
import t from 'tap'
import type { Clock } from '../../../../lib/base/clock.js'
import type { CatalogService, CatalogTask } from '../../../../lib/model/traffic/catalog.js'
import type { AssignedTask } from '../../../../lib/protocol/contract/peers/session.js'
import { Catalog, namesOn, portByNumber, variablesFor } from '../../../../lib/runtime/discovery/index.js'
import { LocalAddresses } from '../../../../lib/runtime/ingress/peer/local-addresses.js'
import { AddressBook } from '../../../../lib/runtime/ingress/proxy/names/address-book.js'
import { type NetworkView, resolveDnsName } from '../../../../lib/runtime/ingress/proxy/names/resolve-name.js'
import {
  type BridgeRules,
  devicesIn,
  installScript,
  isInstalled,
  readRules,
  removeScript,
} from '../../../../lib/runtime/ingress/proxy/names/rules.js'
import { type NetworkDeps, VirtualNetwork } from '../../../../lib/runtime/ingress/proxy/names/virtual-network.js'

const tcp = { protocol: 'tcp', mode: 'ingress' } as const
const refs = (...ids: string[]) => ids.map((id) => ({ id, name: id }))

function service(name: string, networks: string[], more: Partial<CatalogService> = {}): CatalogService {
  const [stack = '', short] = name.split('_')
  return { id: name, name, ...(short && { stack }), networks: refs(...networks), ports: [tcp], ...more }
}

const services = [
  service('shop_web', ['edge', 'back'], { ports: [{ ...tcp, name: 'admin' }, tcp] }),
  service('shop_db', ['back'], { aliases: { back: ['Postgres'], edge: ['leak'] }, ports: [] }),
  service('blog_db', ['edge']),
  service('web-admin', ['edge']),
]

await t.test('a name resolves only to services on the networks of the querying container', async (t) => {
  const task = (id: string, state: CatalogTask['state']) => ({ id, state, service: 'shop_db', node: 'n', address: '' })
  const tasks = [task('near', 'ready'), task('far', 'ready'), task('old', 'draining'), task('new', 'starting')]
  const catalog = new Catalog()
  catalog.apply({ isComplete: true, services, tasks, removed: [] })
  const view = (network: string): NetworkView => ({
    names: namesOn(network, services),
    virtualAddressOf: (owner) => `${owner}@${network}`,
    containerAddressOf: (id) => (id === 'near' ? 'own address' : undefined),
  })
  // `x@network` stands for the virtual address of x on that network. Only the task `near` runs on this node, so it resolves to
  // its container's address. Undefined means that the name is unknown to the cluster.
  const cases: [client: string, name: string, addresses: string[] | undefined][] = [
    ['shop_web', 'db', ['shop_db@back']],
    ['shop_web', 'db.blog', ['blog_db@edge']],
    ['shop_web', 'postgres', ['shop_db@back']],
    ['shop_web', 'db.edge', ['blog_db@edge']],
    ['shop_web', 'tasks.shop_db.back', ['own address', 'far@back']],
    ['web-admin', 'web.back', undefined],
    ['shop_web', 'tasks.db', ['own address', 'far@back']],
    ['shop_web', 'tasks.blog_db', []],
    ['shop_web', 'db.example.com', undefined],
    ['shop_web', 'constructor', undefined],
    ['web-admin', 'db', ['blog_db@edge']],
    ['web-admin', 'leak', undefined],
    ['web-admin', 'shop_db', undefined],
    ['web-admin', 'tasks.shop_db', undefined],
  ]
  for (const [client, name, addresses] of cases) {
    const networks = catalog.service(client)?.networks.map(({ id }) => view(id)) ?? []
    t.strictSame(
      resolveDnsName(name, { task: { id: 't', service: client }, networks }, catalog)?.addresses,
      addresses,
      `${client}: ${name}`,
    )
  }
})

await t.test('a hostname with a slot number resolves to the task in that slot', async (t) => {
  const [db, id] = [service('db', ['back'], { hostname: 's3-#' }), 'abcdefghijkl.2.1']
  const catalog = new Catalog()
  catalog.apply({
    isComplete: true,
    services: [db],
    tasks: [{ id, state: 'ready', service: 'db', node: 'n', address: '' }],
    removed: [],
  })
  const networks = [{ names: namesOn('back', [db]), virtualAddressOf: String, containerAddressOf: () => undefined }]
  t.strictSame(
    ['s3-2', 's3-1', 's4-2'].map((name) => resolveDnsName(name, { networks }, catalog)?.addresses),
    [[id], [], undefined],
  )
})

await t.test(
  'port 80 and the published port lead to a port without a fixed target, and other numbers are passed through',
  async (t) => {
    t.strictSame(portByNumber(service('a', [], { ports: [{ ...tcp, target: 3000 }] }), 'tcp', 80), {
      protocol: 'tcp',
      target: 80,
    })
    const chosen = service('a', [], { ports: [{ ...tcp, name: 'http', published: 8080 }] })
    t.strictSame(
      [80, 8080, 81].map((number) => portByNumber(chosen, 'tcp', number).name),
      ['http', 'http', undefined],
    )
  },
)

await t.test('variables have short names within a stack, and are bounded', async (t) => {
  // The variables that a task of the service `name` gets, as `NAME=service:port`, without the prefix SKEIN_SVC_.
  const of = (name: string, network: string, all = services) =>
    variablesFor(name, refs(network), all).map((each) => `${each.variable.slice(10)}=${each.service}:${each.portName ?? ''}`)
  const full = ['SHOP_WEB=shop_web:', 'SHOP_WEB_ADMIN=shop_web:admin']
  t.strictSame(of('other', 'back'), full)
  t.strictSame(of('shop_worker', 'back'), ['WEB=shop_web:', 'WEB_ADMIN=shop_web:admin', ...full])
  t.ok(of('other', 'edge').includes('WEB_ADMIN=web-admin:'))
  const crowded = of('shop_worker', 'back', [...Array.from({ length: 300 }, (_, at) => service(`a${at}`, ['back'])), ...services])
  t.strictSame([crowded.length, crowded[0]], [256, 'WEB=shop_web:'])
})

await t.test('a task waits for its variables only while its stack gains services with ports', async (t) => {
  // A deploy creates services one by one, and variables are fixed at a task's start. So a task waits until its stack has not
  // grown for 300 ms. It starts `laterMs` after the catalog update. A complete catalog (`isComplete`) indicates no deploy.
  const cases = [
    { what: 'a deploy', ports: [tcp], isComplete: false, laterMs: 0, waitMs: 300 },
    { what: 'no ports', ports: [], isComplete: false, laterMs: 0, waitMs: 0 },
    { what: 'a new session', ports: [tcp], isComplete: true, laterMs: 0, waitMs: 0 },
    { what: 'a replacement', ports: [tcp], isComplete: false, laterMs: 300, waitMs: 0 },
  ]
  for (const { what, ports, isComplete, laterMs, waitMs } of cases) {
    let nowMs = 0
    const after: Clock['after'] = (delayMs, run) => {
      nowMs += delayMs
      queueMicrotask(run)
      return () => undefined
    }
    const [catalog, clock] = [new Catalog(), { now: () => nowMs, after } as Clock]
    const addresses = new LocalAddresses({ catalog, clock, ports: { free: async () => 1, release: () => undefined } })
    catalog.apply({ isComplete, services: [service('shop_web', ['back'], { ports })], tasks: [], removed: [] })
    nowMs = laterMs
    const task = { id: 't', serviceName: 'shop_worker', spec: { networks: refs('back') } } as unknown as AssignedTask
    await addresses.variablesOf(task, new AbortController().signal)
    t.equal(nowMs - laterMs, waitMs, what)
  }
})

await t.test('addresses are unique, run out, and are read back from the rules', async (t) => {
  const bridge = { network: 'n', device: 'br-1', subnet: { first: 10 * 2 ** 24, size: 16 } }
  const range = { first: bridge.subnet.first + 8, size: 8 }
  const book = new AddressBook(range)
  const assigned = [...'abcdef'].map((owner) => book.addressOf(owner))
  // The first two and the last of the eight addresses are reserved, so the sixth owner gets none.
  t.strictSame(assigned.toSorted(), [...[10, 11, 12, 13, 14].map((last) => `10.0.0.${last}`), undefined])

  const match = { protocol: 'udp', address: '10.0.0.10', port: 53 } as const
  // The owners are stored as comments of iptables rules. This is what iptables-save would print.
  const saved = installScript(bridge, { owners: book.owners, redirects: [{ match, toPort: 61_000 }] }, '').replaceAll(
    '-I ',
    '-A ',
  )
  const { owners, ports } = readRules('br-1', saved)
  t.strictSame([ports, devicesIn(saved), isInstalled('br-1', saved), isInstalled('br-', saved)], [[match], ['br-1'], true, false])
  t.equal(removeScript(bridge, saved).match(/^-D /gm)?.length, 3)

  const next = new AddressBook(range, owners)
  t.strictSame(
    [...'fedcba'].map((owner) => next.addressOf(owner)),
    assigned.toReversed(),
  )
  next.keepOnly((owner) => owner !== 'a')
  t.equal(next.addressOf('f'), assigned[0])
})

await t.test('a new proxy serves an address that the earlier proxy handed out but did not record', async (t) => {
  const bridge = { network: 'back', device: 'br-1', subnet: { first: 10 * 2 ** 24, size: 1_024 } }
  // An address is derived from a hash of the service's name, so the new proxy arrives at the same one.
  const held = new AddressBook({ first: bridge.subnet.first + 512, size: 512 }).addressOf('shop_db') ?? ''
  const redirects = [{ match: { protocol: 'udp', address: '10.0.2.1', port: 53 }, toPort: 61_000 }] as const
  let owners: BridgeRules['owners'] = new Map()
  const deps = { context: { catalog: new Catalog() }, direct: { portsOf: async () => [] } } as unknown as NetworkDeps
  const network = new VirtualNetwork(bridge, installScript(bridge, { owners, redirects }, ''), deps)
  network.redirects.set = async (_matches, input) => {
    owners = input
  }
  for (const known of [[], services]) network.readServices(known)
  await network.sync()
  t.equal(owners.get(held), 'shop_db')
})

await t.test('tasks share their variables, and an address lasts until its last user ends', async (t) => {
  const [catalog, clock, released] = [new Catalog(), { now: () => 0 } as Clock, [] as string[]]
  let last = 0
  const ports = { free: async () => ++last, release: (name: string) => void released.push(name) }
  const addresses = new LocalAddresses({ catalog, clock, ports })
  const web = service('shop_web', ['back'], { ports: [{ ...tcp, name: 'admin' }] })
  catalog.apply({ isComplete: true, services: [web], tasks: [], removed: [] })
  const variablesOf = (id: string) => {
    const task = { id, serviceName: 'other', spec: { networks: refs('back') } } as unknown as AssignedTask
    return addresses.variablesOf(task, new AbortController().signal)
  }
  const [first, second] = [await variablesOf('t1'), await variablesOf('t2')]
  t.same([first.length, first.every((variable, index) => variable === second[index])], [2, true])
  // `hold` registers a user and returns whether an address is new. `release` returns whether one has lost its last user.
  t.equal(addresses.hold('t2', second), false, 'a running task holds its addresses once')
  t.same([addresses.release('t1'), released.length], [false, 0])
  t.same([addresses.release('t2'), released.length, addresses.all()], [true, 2, []])
})
