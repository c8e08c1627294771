/**
 * Tests direct connections, which iptables forwards from container to container without the proxy. That is possible when a
 * service's only task is a healthy container on this node. The catalog is the node's list of services and tasks. Only the text of
 * the rules is checked.
 */
import t from 'tap'
import type { CatalogService, CatalogTask } from '../../../../lib/model/traffic/catalog.js'
import { Balancer, Catalog } from '../../../../lib/runtime/discovery/index.js'
import type { LocalTask } from '../../../../lib/runtime/ingress/proxy/local-tasks.js'
import { directPortsOf, directTaskOf } from '../../../../lib/runtime/ingress/proxy/names/direct-rules.js'
import { devicesIn, installScript, readRules, removeScript } from '../../../../lib/runtime/ingress/proxy/names/rules.js'
import { parseSockets } from '../../../../lib/runtime/ingress/proxy/names/socket-table.js'

const db: CatalogService = { id: 'db', name: 'db', networks: [], ports: [] }
const local: LocalTask = { service: 'db', ports: [], ownHost: '10.0.0.2' }

await t.test('a service that scales on requests or to zero is never direct', async (t) => {
  const catalog = new Catalog()
  const tasks = [{ id: 'one', service: 'db', node: 'n', address: '', state: 'ready' as const }]
  catalog.apply({ isComplete: true, services: [{ ...db, isAlwaysProxied: true }], tasks, removed: [] })
  const deps = { catalog, balancer: new Balancer(catalog, () => 0), local: { all: new Map([['one', local]]) } }
  t.equal(directTaskOf({ ...deps, dialer: { holds: { has: () => false } } }, 'db'), undefined)
})

await t.test("only a service's only task is direct, and only while it is local and takes traffic", async (t) => {
  // Returns the id of the direct task, if any. `entries` are the service's tasks in the catalog, and `own` changes the node's own
  // record of its container. `isHeld` means that the leader has told the proxy to make new connections wait.
  const decide = (entries: readonly Partial<CatalogTask>[], own: Partial<LocalTask> = {}, isHeld = false) => {
    const catalog = new Catalog()
    const tasks = entries.map((each) => ({ id: 'one', service: 'db', node: 'n', address: '', state: 'ready' as const, ...each }))
    catalog.apply({ isComplete: true, services: [db], tasks, removed: [] })
    const deps = { catalog, balancer: new Balancer(catalog, () => 0), local: { all: new Map([['one', { ...local, ...own }]]) } }
    return directTaskOf({ ...deps, dialer: { holds: { has: () => isHeld } } }, 'db')
  }
  t.equal(decide([{}]), 'one')
  for (const [title, task] of Object.entries({
    'no task': decide([]),
    'on another node': decide([{ id: 'far' }]),
    'a second task starts': decide([{}, { id: 'two', state: 'starting' }]),
    starting: decide([{ state: 'starting' }]),
    draining: decide([{ state: 'draining' }]),
    failing: decide([{ isFailing: true }]),
    unhealthy: decide([{}], { isUnhealthy: true }),
    'no address of its own': decide([{}], { ownHost: undefined }),
    held: decide([{}], {}, true),
  }))
    t.equal(task, undefined, title)
})

await t.test('only ports on which the task listens are direct, mapped as by the proxy, and at most 32', async (t) => {
  // The last argument lists the ports on which the container listens.
  t.same(directPortsOf(db, local, []), [])
  t.same(directPortsOf(db, local, [5432, 5432]), [{ port: 5432, toPort: 5432 }])
  // A port without a fixed target, for which the node chose 20001. Clients also reach it as 80 and as its published number.
  const chosen = { protocol: 'tcp', mode: 'ingress', published: 8080 } as const
  const task = { ...local, ports: [{ protocol: 'tcp', at: { host: '10.0.0.2', port: 20_001 }, isProxied: false }] } as const
  t.same(
    directPortsOf({ ...db, ports: [chosen] }, task, [20_001]),
    [80, 8080, 20_001].map((port) => ({ port, toPort: 20_001 })),
  )
  t.equal(
    directPortsOf(
      db,
      local,
      Array.from({ length: 5_000 }, (_, at) => at + 1),
    ).length,
    32,
  )
})

await t.test(
  'direct rules apply only to the bridge, precede the redirects to the proxy, and are removed completely',
  async (t) => {
    const bridge = { network: 'n', device: 'br-1', subnet: { first: 10 * 2 ** 24, size: 256 } }
    const ports = [{ address: '10.0.0.140', port: 80, toAddress: '10.0.0.2', toPort: 81 }]
    const plain = { owners: new Map(), redirects: [{ match: { protocol: 'tcp' }, toPort: 61_000 }] } as const
    const install = (clients?: string[]) => installScript(bridge, { ...plain, direct: { ports, clients } }, '')
    t.match(install(), /-A SKEIN-br-1 -i br-1 -j SKEIN_TO-br-1\n-A SKEIN-br-1 -p tcp -j DNAT/)
    t.same(install(['10.0.0.3']).match(/.* -j SKEIN_TO.*/g), ['-A SKEIN-br-1 -s 10.0.0.3/32 -i br-1 -j SKEIN_TO-br-1'])
    // What iptables-save would print once the script has run.
    const saved = install().replaceAll('-I ', '-A ')
    t.same([devicesIn(saved), readRules('br-1', saved).ports], [['br-1'], []])
    for (const script of [installScript(bridge, plain, saved), removeScript(bridge, saved)])
      t.match(script, /-X SKEIN_TO-br-1\n:SKEIN_FROM-br-1 .*\n-D POSTROUTING .*\n-X SKEIN_FROM-br-1\n/)
    t.notMatch(installScript(bridge, plain, ''), /SKEIN_|conntrack/)
  },
)

await t.test('a socket table gives listeners and open connections of IPv4, also on IPv6 sockets', async (t) => {
  const [zeros, mapped] = ['0'.repeat(32), '0000000000000000FFFF0000']
  // Lines of /proc/net/tcp and tcp6. State 0A is LISTEN, 01 ESTABLISHED, 06 TIME_WAIT and 08 CLOSE_WAIT.
  const table = [
    '  sl  local_address rem_address   st tx_queue',
    '   0: 00000000:1538 00000000:0000 0A 00000000:00000000',
    '   1: 0200000A:1538 8000000A:C001 01 00000000:00000000',
    '   2: 0200000A:1538 8000000A:C002 06 00000000:00000000',
    `   0: ${zeros}:0050 ${zeros}:0000 0A 00000000:00000000`,
    `   1: ${zeros.slice(8)}01000000:0051 ${zeros}:0000 0A 00000000:00000000`,
    `1234: ${mapped}0200000A:0050 ${mapped}8000000A:C003 08 00000000:00000000`,
  ].join('\n')
  const full = parseSockets(table)
  t.same(full.map(Object.values), [
    ['listening', '0.0.0.0', 5432, '0.0.0.0'],
    ['open', '10.0.0.2', 5432, '10.0.0.128'],
    ['listening', '0.0.0.0', 80, '0.0.0.0'],
    ['open', '10.0.0.2', 80, '10.0.0.128'],
  ])
  const ofPrefixes = Array.from(table, (_, length) => parseSockets(table.slice(0, length)))
  t.same(
    ofPrefixes,
    ofPrefixes.map(({ length }) => full.slice(0, length)),
    'a table that is cut off yields no other socket',
  )
})
