/**
 * Tests service discovery by gossip: which nodes receive a network's endpoints, and what happens when tasks, nodes or messages
 * are lost. Each node publishes its own endpoints as rows, and managers relay them. Each network is a separate gossip scope, in
 * which `deltas` messages carry rows, and `fingerprint` and `digest` messages only compare state. An eligible endpoint may
 * receive traffic, and an epoch numbers the starts of a node.
 *
 * `NetworkGossipSim` runs managers (m1…) and workers (w1…) in virtual time. `runTask` takes a service, a replica number and a
 * node. `member` sets a node's state in the failure detector, `loses` selects messages to drop, and `until(limitMs, condition)`
 * returns the milliseconds until the condition held.
 */
import t from 'tap'
import { encode } from '../../../../lib/base/wire/codec.js'
import { gossipMessageMaxBytes } from '../../../../lib/overlay/gossip/messages.js'
import type { Endpoint } from '../../../../lib/protocol/contract/networks.js'
import { endpointTable, scopeOf } from '../../../../lib/protocol/contract/peers/endpoint-rows.js'
import {
  isEndpointGossip,
  NetworkGossipSim,
  networkA,
  networkB,
  serviceA,
  serviceB,
} from '../../../unit/peer/discovery/network-gossip-sim.js'
import { found, newestLevel, openHarness, put } from '../../../unit/protocol/store/harness.js'

const six = ['m1', 'm2', 'm3', 'w1', 'w2', 'w3']

/** Tasks of service A on w1 and w2, of service B on w3. */
async function setUp(seed = 1) {
  const made = await NetworkGossipSim.open(six, seed)
  const [a1, a2, b1] = [
    await made.runTask(serviceA, 1, 'w1'),
    await made.runTask(serviceA, 2, 'w2'),
    await made.runTask(serviceB, 1, 'w3'),
  ]
  made.run(2_000)
  return { sim: made, a1, a2, b1 }
}

t.test('managers hold the endpoints of all networks, and a worker receives only those of its own tasks’ networks', async (t) => {
  const { sim: w, a1, a2, b1 } = await setUp()
  for (const manager of ['m1', 'm2', 'm3']) t.same(w.visibleTasks(manager), [a1, a2, b1])
  for (const worker of ['w1', 'w2']) t.same(w.visibleTasks(worker), [a1, a2])
  t.same(w.visibleTasks('w3'), [b1])
  t.same(w.rowsTo('w3', networkA), [], 'nothing of A to a worker of B')
  t.ok(w.rowsTo('w1', networkA).length > 0)
  t.notOk(
    w.sent.some(({ to, message }) => to === 'w3' && message.scope === scopeOf(networkA)),
    'not a byte of that scope',
  )
  const relayed = w.sent.filter(
    ({ from, message }) =>
      isEndpointGossip({ message }) &&
      from.startsWith('w') &&
      message.type === 'deltas' &&
      message.deltas.some(({ owner }) => owner !== from),
  )
  t.same(relayed, [], 'a worker sends only its own rows')
})

t.test(
  'a worker joins a network with its first task on it and leaves with its last; then it keeps nothing and is sent nothing',
  async (t) => {
    const { sim: w, a1, a2 } = await setUp()
    const late = await w.runTask(serviceA, 3, 'w3')
    const knows = (id: string): boolean => w.visibleTasks(id, 'a-service').join() === [a1, a2, late].join()
    const tookMs = w.until(5_000, () => ['w1', 'w2', 'w3', 'm1'].every(knows))
    t.ok(tookMs <= 500, `all of it after ${tookMs} ms`)
    await w.report(late, 'complete')
    t.same(w.visibleTasks('w3', 'a-service'), [], 'forgotten at once')
    w.run(500)
    for (const id of ['m1', 'w1', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a1, a2])
    w.sent = []
    const other = await w.runTask(serviceA, 4, 'w1')
    w.run(10_000)
    t.same(w.rowsTo('w3', networkA), [])
    t.same(w.visibleTasks('w2', 'a-service'), [a1, a2, other])
  },
)

t.test('a worker that asks before its manager knows of its attachment is answered as soon as the manager does', async (t) => {
  const { sim: w } = await setUp()
  w.process('w3').networks.attach(networkA)
  w.run(150)
  t.same(w.visibleTasks('w3', 'a-service'), [])
  await w.runTask(serviceA, 3, 'w3')
  const tookMs = w.until(5_000, () => w.visibleTasks('w3', 'a-service').length === 3)
  t.ok(tookMs <= 300, `took ${tookMs} ms`)
})

t.test('a task that is to stop is draining, a dead one is gone from every holder within 300 ms (moby#35548)', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  await w.desire(a1, 'shutdown')
  w.run(300)
  for (const id of ['m1', 'm2', 'm3', 'w1', 'w2']) {
    const found = w.process(id).endpoints.list({ service: 'a-service' })
    t.match(found, [
      { task: a1, state: 'draining', eligible: false },
      { task: a2, state: 'ready', eligible: true },
    ])
  }
  await w.report(a1, 'failed')
  w.run(300)
  for (const id of ['m1', 'm2', 'm3', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a2], id)
})

t.test('a dead node’s rows are hidden, and are retracted once it has no task on the network (moby#36940)', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  await w.crash('w1')
  for (const id of ['m1', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a1, a2], 'not known yet')
  w.member('w1', 'failed')
  for (const id of ['m1', 'm2', 'm3', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a2], id)
  // The node lost its state and never deletes its rows. The store knows that its task has ended.
  await w.report(a1, 'failed')
  w.run(5_000)
  w.start('w1')
  w.run(5_000)
  for (const id of ['m1', 'm2', 'm3', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a2], `${id} does not get them back`)
  const again = await w.runTask(serviceA, 1, 'w1')
  t.ok(
    w.until(5_000, () => ['m1', 'm3', 'w1', 'w2'].every((id) => w.visibleTasks(id, 'a-service').join() === `${again},${a2}`)) <=
      2_000,
  )
})

t.test('a restarted node withdraws a dead task’s endpoint before the store knows of it', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  const was = w.taskOf('w1')
  await w.crash('w1')
  w.start('w1')
  w.process('w1').ownEndpoints.saw(was.task, { id: a1, state: 'failed', message: 'the peer restarted' })
  const tookMs = w.until(10_000, () => ['m1', 'm2', 'm3', 'w2'].every((id) => w.visibleTasks(id, 'a-service').join() === a2))
  t.ok(tookMs <= 3_000, `took ${tookMs} ms`)
})

t.test('all nodes converge within 10 s of a rolling restart (moby#47728)', async (t) => {
  const { sim: w } = await setUp()
  for (const id of six) {
    const tasks = w.tasksOf(id)
    await w.crash(id)
    w.run(200)
    w.start(id)
    for (const { task } of tasks) {
      await w.report(task.id, 'failed')
      await w.runTask(task.service, task.slot, id)
    }
    w.run(300)
  }
  const expected = (service: string): string =>
    six
      .flatMap((id) => w.tasksOf(id))
      .filter(({ task }) => task.service === service)
      .map(({ task }) => task.id)
      .sort()
      .join()
  const holds = (): boolean =>
    ['m1', 'm2', 'm3', 'w1', 'w2'].every((id) => w.visibleTasks(id, 'a-service').join() === expected(serviceA)) &&
    ['m1', 'm2', 'm3', 'w3'].every((id) => w.visibleTasks(id, 'b-service').join() === expected(serviceB))
  t.ok(w.until(20_000, holds) <= 10_000)
  w.run(20_000)
  t.ok(holds(), 'and it stays so')
})

t.test('when every push is lost, endpoints arrive by anti-entropy within 5 s (moby#53437)', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  w.loses = ({ message }) => message.type === 'deltas' && message.push
  const next = await w.runTask(serviceA, 3, 'w1')
  const late = await w.runTask(serviceA, 4, 'w3')
  const tookMs = w.until(20_000, () =>
    ['m1', 'm2', 'm3', 'w1', 'w2', 'w3'].every((id) => w.visibleTasks(id, 'a-service').length === 4),
  )
  t.ok(tookMs <= 5_000, `took ${tookMs} ms`)
  t.same(w.visibleTasks('w3', 'a-service'), [a1, a2, next, late])
})

t.test('if all gossip is lost for 2 s after a worker joins a network, the endpoints converge within 2 s more', async (t) => {
  const { sim: w } = await setUp()
  w.loses = isEndpointGossip
  await w.runTask(serviceA, 3, 'w3')
  w.run(2_000)
  t.same(w.visibleTasks('w3', 'a-service').length, 1, 'it sees only its own task')
  w.loses = () => false
  t.ok(
    w.until(10_000, () => six.filter((id) => id !== 'w3').every((id) => w.visibleTasks(id, 'a-service').length === 3)) <= 2_000,
  )
  t.equal(w.visibleTasks('w3', 'a-service').length, 3)
})

t.test(
  'endpoints of a node that was cut off for 3 s are back within 1 s of its return, and of one away for ten minutes too (moby#53141)',
  async (t) => {
    const { sim: w, a1, a2 } = await setUp()
    for (const awayMs of [3_000, 600_000]) {
      w.cutOff('w1')
      w.member('w1', 'failed')
      t.same(w.visibleTasks('w2', 'a-service'), [a2], 'hidden')
      w.run(awayMs)
      w.heal()
      w.member('w1', 'alive')
      t.ok(
        w.until(5_000, () =>
          ['m1', 'm2', 'm3', 'w1', 'w2'].every((id) => w.visibleTasks(id, 'a-service').join() === `${a1},${a2}`),
        ) <= 1_000,
      )
    }
  },
)

for (const [how, renew] of [
  ['replaced by another', (w: NetworkGossipSim) => w.relink('w2', 'm2')],
  [
    'lost for a moment',
    (w: NetworkGossipSim) => {
      w.cutOff('w2')
      w.run(20)
      w.heal()
    },
  ],
] as const)
  t.test(`rows in flight are resent at once when a quiet link was ${how}`, async (t) => {
    const { sim: w, a1, a2 } = await setUp()
    w.run(60_000)
    w.loses = ({ to }) => to === 'w2'
    await w.report(a1, 'failed')
    const next = await w.runTask(serviceA, 3, 'w3')
    w.run(300)
    t.same(w.visibleTasks('w2', 'a-service'), [a1, a2])
    w.loses = () => false
    renew(w)
    const tookMs = w.until(20_000, () => w.visibleTasks('w2', 'a-service').join() === [a2, next].join())
    t.ok(tookMs <= 200, `took ${tookMs} ms`)
  })

t.test('a worker that joins a network sees no endpoints of a lost node until that node returns', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  w.knows = (id, other) => id !== 'w3' || other !== 'w1'
  w.cutOff('w1')
  w.member('w1', 'failed')
  const late = await w.runTask(serviceA, 3, 'w3')
  t.ok(w.until(5_000, () => w.visibleTasks('w3', 'a-service').includes(a2)) <= 500)
  for (const afterMs of [1_000, 100_000]) {
    w.run(afterMs)
    t.same(w.visibleTasks('w3', 'a-service'), [a2, late])
  }
  w.sent = []
  w.run(10_000)
  const compared = w.sent.filter(({ from, to, message }) => [from, to].includes('w3') && message.scope === scopeOf(networkA))
  t.same(
    new Set(compared.map(({ message }) => message.type)),
    new Set(['fingerprint']),
    'its state matches that of the managers, so only fingerprints are exchanged',
  )
  const watch = w.process('w3').endpoints.watch({ service: 'a-service' })
  await watch.next()
  w.loses = () => true
  w.knows = () => true
  w.member('w1', 'alive')
  t.same(w.visibleTasks('w3', 'a-service'), [a1, a2, late], 'as soon as membership knows, without resending rows')
  t.match((await watch.next()).value, [{ prev: undefined, next: { task: a1, eligible: true } }])
  await watch.return(undefined)
})

t.test('a restarted node shows only the endpoints that it publishes again', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  const was = w.taskOf('w1')
  await w.crash('w1')
  w.member('w1', 'failed')
  w.run(3_000)
  w.start('w1')
  const showsPast = (): boolean => ['m1', 'm2', 'm3', 'w2'].some((id) => w.visibleTasks(id, 'a-service').includes(a1))
  t.equal(w.until(10_000, showsPast), Number.POSITIVE_INFINITY)
  w.process('w1').ownEndpoints.saw(was.task, { id: a1, state: 'running', message: 'adopted' })
  const tookMs = w.until(5_000, () =>
    ['m1', 'm2', 'm3', 'w2'].every((id) => w.visibleTasks(id, 'a-service').join() === `${a1},${a2}`),
  )
  t.ok(tookMs <= 2_000, `took ${tookMs} ms`)
})

t.test('a node republishes its endpoints after membership has raised its epoch', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  w.outbid('w1')
  const isComplete = (): boolean => six.slice(0, 5).every((id) => w.visibleTasks(id, 'a-service').join() === `${a1},${a2}`)
  const tookMs = w.until(10_000, isComplete)
  t.ok(tookMs <= 2_000, `took ${tookMs} ms`)
  const next = await w.runTask(serviceA, 3, 'w3')
  w.outbid('w3')
  t.ok(w.until(10_000, () => w.visibleTasks('w1', 'a-service').includes(next)) <= 2_000)
})

t.test('a row deleted and written again between two reads is one change of the watch (moby#50393)', async (t) => {
  const { sim: w, a1 } = await setUp()
  const running = w.taskOf('w1')
  const stop = new AbortController()
  const watch = w.process('w2').endpoints.watch({ service: serviceA, signal: stop.signal })
  const first = (await watch.next()).value ?? []
  t.match(first, [{ prev: undefined, next: { task: a1 } }, { prev: undefined }], 'the current state comes first')
  w.loses = isEndpointGossip
  w.process('w1').ownEndpoints.gone(a1)
  const moved = { ...running.task, spec: { ...running.task.spec, env: { PORT: '9090' } } }
  w.process('w1').ownEndpoints.saw(moved, { id: a1, state: 'running', message: '' })
  w.run(1_000)
  w.loses = () => false
  const next = watch.next()
  w.run(3_000)
  t.match((await next).value, [{ prev: { task: a1, ports: [] }, next: { task: a1, ports: [9090] } }])
  const last = watch.next()
  stop.abort()
  t.equal((await last).done, true)
})

t.test('a slow watcher receives only the net change', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  const watch = w.process('m2').endpoints.watch({ service: 'a-service' })
  await watch.next()
  w.member('w1', 'suspect')
  w.member('w1', 'alive')
  w.member('w2', 'suspect')
  t.match((await watch.next()).value, [{ prev: { task: a2, eligible: true }, next: { task: a2, eligible: false } }])
  await w.report(a1, 'failed')
  w.run(500)
  t.match((await watch.next()).value, [{ prev: { task: a1 }, next: undefined }])
  const last = watch.next()
  await w.crash('m2')
  t.equal((await last).done, true, 'a watch ends with its peer')
})

t.test('endpoints of a node that is paused or suspected are shown and not eligible', async (t) => {
  const { sim: w, a1 } = await setUp()
  const decisionOn = (id: string): boolean | undefined =>
    w
      .process(id)
      .endpoints.list()
      .find(({ task }) => task === a1)?.eligible
  for (const state of ['degraded', 'suspect'] as const) {
    w.member('w1', state)
    for (const id of ['m1', 'w2']) t.equal(decisionOn(id), false, `${state}, as ${id} sees it`)
    t.equal(decisionOn('w1'), true, 'the node does not suspect itself')
    w.member('w1', 'alive')
    t.equal(decisionOn('w2'), true)
  }
  await w.submit({ op: 'node.status', id: 'w1', state: 'down', message: 'silent' })
  t.equal(decisionOn('m1'), undefined, 'down in the store: hidden on managers')
  await w.crash('m2')
  w.start('m2')
  w.run(2_000)
  t.equal(decisionOn('m2'), undefined, 'also on one that starts after')
  await w.submit({ op: 'node.status', id: 'w1', state: 'ready', message: 'back' })
  t.equal(decisionOn('m1'), true)
})

t.test('a watch reacts only to store writes that affect endpoints, and checks only the task that changed', async (t) => {
  const { sim: w, a1 } = await setUp()
  const { networks, endpoints } = w.process('m1')
  const checks = { all: 0, one: 0 }
  const { rows, rowsOf } = networks
  networks.rows = () => {
    checks.all++
    return rows.call(networks)
  }
  networks.rowsOf = (row) => {
    checks.one++
    return rowsOf.call(networks, row)
  }
  const watch = endpoints.watch()
  await watch.next()
  const next = watch.next()
  for (let key = 0; key < 20; key++) {
    await w.submit(put(`key ${key}`))
    await new Promise(setImmediate)
  }
  t.same(checks, { all: 1, one: 0 }, 'key-value writes cause no check')
  await w.submit({ op: 'tasks.desire', tasks: [w.taskOf('w1').handle], desired: 'shutdown' })
  t.match((await next).value, [{ prev: { task: a1, eligible: true }, next: { task: a1, eligible: false } }])
  t.same(checks, { all: 1, one: 1 }, 'a task change checks only that task')
  await w.submit({ op: 'node.status', id: 'w2', state: 'down', message: 'silent' })
  t.equal((await watch.next()).value?.length, 1)
  t.same(checks, { all: 2, one: 1 }, 'a node change checks all rows')
  await watch.return(undefined)
})

t.test('a promoted worker checks endpoints against its store only once the store is populated', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  const peer = w.process('w1')
  const eligible = () =>
    peer.endpoints
      .list()
      .filter((endpoint) => endpoint.eligible)
      .map(({ task }) => task)
  const { store, submit } = await openHarness()
  peer.become('manager')
  t.teardown(peer.followStore(store, () => false))
  t.same(eligible(), [a1, a2])
  const watch = peer.endpoints.watch()
  await watch.next()
  // Bootstrap the empty store. It has none of these tasks, so their endpoints stop being eligible.
  await submit(found, newestLevel)
  t.same(eligible(), [])
  t.equal((await watch.next()).value?.length, 2, 'the watch reports the change')
  await watch.return(undefined)
})

t.test('a demoted manager again shows nodes that only the store had marked down', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  const own = await w.runTask(serviceA, 3, 'm3')
  await w.submit({ op: 'node.status', id: 'w1', state: 'down', message: 'silent' })
  t.same(w.visibleTasks('m3', 'a-service'), [a2, own])
  w.demote('m3')
  t.same(w.visibleTasks('m3', 'a-service'), [a1, a2, own])
})

t.test('a false rumour that a node left hides its endpoints only until the node refutes it', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  w.loses = () => true
  w.member('w1', 'left')
  for (const id of ['m1', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a2])
  w.member('w1', 'alive')
  for (const id of ['m1', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a1, a2])
})

t.test('a node that joins a network receives nothing about a node that left two minutes earlier', async (t) => {
  const { sim: w, a2 } = await setUp()
  await w.crash('w1')
  w.member('w1', 'left')
  w.run(120_000)
  const late = await w.runTask(serviceA, 3, 'w3')
  t.ok(w.until(5_000, () => w.visibleTasks('w3', 'a-service').join() === [a2, late].join()) <= 500)
  const sent = w.rowsTo('w3', networkA).flatMap(({ message }) => (message.type === 'deltas' ? message.deltas : []))
  t.same(
    sent.filter(({ owner }) => owner === 'w1'),
    [],
  )
  w.run(2_000)
  w.sent = []
  w.run(20_000)
  t.same(
    new Set(w.sent.filter(isEndpointGossip).map(({ message }) => message.type)),
    new Set(['fingerprint']),
    'all nodes agree, so only fingerprints are exchanged',
  )
})

t.test('a departed node’s old endpoints stay hidden after its restart, and a removed node’s are never shown', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  await w.crash('w1')
  w.member('w1', 'left')
  t.same(w.visibleTasks('w2', 'a-service'), [a2])
  await w.report(a1, 'failed')
  w.start('w1')
  const again = await w.runTask(serviceA, 1, 'w1')
  t.ok(w.until(5_000, () => w.visibleTasks('w2', 'a-service').join() === `${again},${a2}`) <= 2_000)
  for (const id of ['m1', 'm2', 'm3', 'w2']) w.process(id).networks.remove(['w1'])
  for (const id of ['m1', 'm2', 'm3', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a2])
  w.run(10_000)
  t.same(w.visibleTasks('w2', 'a-service'), [a2], 'even if the node keeps sending')
})

t.test(
  'while a worker takes 10,000 endpoints in, one made elsewhere reaches all within 1 s, in messages below their bound (moby#50193)',
  async (t) => {
    const { sim: w, a1 } = await setUp()
    const running = w.taskOf('w1')
    for (let slot = 10; slot < 10_010; slot++) {
      const id = `${serviceA}.${slot}.1`
      w.process('w1').ownEndpoints.saw({ ...running.task, id, slot }, { id, state: 'running', message: '' })
    }
    const all = ['m1', 'm2', 'm3', 'w1', 'w2', 'w3']
    t.ok(
      w.until(60_000, () => ['m1', 'm2', 'm3', 'w2'].every((id) => w.visibleTasks(id, 'a-service').length === 10_002)) < 60_000,
    )
    await w.runTask(serviceA, 3, 'w3')
    const fresh = await w.runTask(serviceA, 4, 'w2')
    const tookMs = w.until(10_000, () => all.every((id) => w.visibleTasks(id, 'a-service').includes(fresh)))
    t.ok(tookMs <= 1_000, `took ${tookMs} ms`)
    t.ok(
      w.until(60_000, () => w.visibleTasks('w3', 'a-service').length === 10_004) < 30_000,
      'the newcomer has it all in the end',
    )
    t.ok(w.sent.every(({ sizeBytes }) => sizeBytes <= gossipMessageMaxBytes))
    t.ok(w.visibleTasks('w3', 'a-service').includes(a1))
  },
)

t.test('without managers a worker keeps its known endpoints, and still hides those of failed nodes', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  for (const id of ['m1', 'm2', 'm3']) {
    await w.crash(id)
    w.member(id, 'failed')
  }
  w.run(3_600_000)
  t.same(w.visibleTasks('w1', 'a-service'), [a1, a2])
  w.member('w2', 'failed')
  t.same(w.visibleTasks('w1', 'a-service'), [a1])
  for (const id of ['m1', 'm2', 'm3']) w.start(id)
  w.member('w2', 'alive')
  t.ok(w.until(10_000, () => ['m1', 'm2', 'm3'].every((id) => w.visibleTasks(id, 'a-service').join() === `${a1},${a2}`)) <= 3_000)
})

t.test('a modified worker cannot join a network by itself, read its rows or write to it', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  w.sent = []
  // An unmodified worker does this only for an assigned task.
  w.process('w3').networks.attach(networkA)
  w.process('w3').networks.set(networkA, `${serviceA}.9.1`, {
    serviceName: 'a-service',
    host: '6.6.6.6',
    ports: [],
    state: 'ready',
  })
  w.run(20_000)
  t.same(w.rowsTo('w3', networkA), [])
  const owners = w.sent
    .filter(({ to, message }) => to === 'w3' && message.scope === scopeOf(networkA))
    .flatMap(({ message }) => (message.type === 'digest' ? message.owners.map(({ owner }) => owner) : []))
  t.same(
    owners.filter((owner) => owner.startsWith('w') && owner !== 'w3'),
    [],
    'the owners are not revealed either',
  )
  for (const id of ['m1', 'm2', 'm3', 'w1', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a1, a2])
  t.equal(w.process('w3').endpoints.list({ network: networkA.name }).length, 1, 'the worker sees only its own row')
})

t.test('a worker cannot write, delete or relay another node’s endpoints', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  const value = encode({ serviceName: 'a-service', host: '6.6.6.6', ports: [], state: 'ready' })
  for (const to of ['m1', 'w2']) {
    for (const row of [undefined, value]) {
      const rows = [{ table: endpointTable, key: a1, version: 50, value: row }]
      const delta = { owner: to === 'm1' ? 'w2' : 'm1', epoch: 2 ** 40, from: 0, to: 50, gc: 0, max: 50, reset: false, rows }
      w.forge('w1', to, { type: 'deltas', scope: scopeOf(networkA), deltas: [delta], push: true })
    }
  }
  for (const afterMs of [0, 50, 3_000]) {
    w.run(afterMs)
    for (const id of ['m1', 'w1', 'w2']) {
      const hosts = w.process(id).endpoints.list({ service: serviceA })
      t.same(
        hosts.map(({ task, host }) => `${task} ${host}`),
        [`${a1} 10.0.0.1`, `${a2} 10.0.0.1`],
      )
    }
  }
})

t.test(
  'rows that a worker keeps publishing on a network it has left are retracted within seconds and stay retracted',
  async (t) => {
    const { sim: w, a1, a2 } = await setUp()
    w.loses = ({ from, message }) => from === 'w1' && message.scope === scopeOf(networkA)
    await w.report(a1, 'failed')
    w.loses = () => false
    const liar = w.process('w1').networks
    liar.attach(networkA)
    const lie = { serviceName: 'a-service', host: '6.6.6.6', ports: [], state: 'ready' as const }
    liar.set(networkA, a1, lie)
    const isClean = (): boolean => ['m1', 'm2', 'm3', 'w2'].every((id) => w.visibleTasks(id, 'a-service').join() === a2)
    t.ok(w.until(20_000, isClean) <= 10_000)
    for (let port = 1; port <= 5; port++) {
      liar.set(networkA, a1, { ...lie, ports: [port] })
      w.run(2_000)
      t.ok(isClean(), 'not again')
    }
  },
)

t.test('a worker cannot override a retraction through a manager that has not received it yet', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  await w.report(a1, 'failed')
  const value = encode({ serviceName: 'a-service', host: '6.6.6.6', ports: [], state: 'ready' })
  const rows = [{ table: endpointTable, key: a1, version: 1, value }]
  let epoch = 2 ** 40
  // Keeps forging the row under ever higher epochs, which would normally supersede the retraction.
  const outbid = (forMs: number): void => {
    for (let atMs = 0; atMs < forMs; atMs += 50) {
      epoch += 10
      const delta = { owner: 'w1', epoch, from: 0, to: 1, gc: 0, max: 1, reset: false, rows }
      const message = { type: 'deltas', scope: scopeOf(networkA), deltas: [delta], push: true } as const
      for (const to of ['m1', 'm2', 'm3']) w.forge('w1', to, message)
      w.run(50)
    }
  }
  outbid(10_000)
  for (let round = 0; round < 5; round++) {
    outbid(1_000)
    for (const id of ['m1', 'm2', 'm3', 'w2']) t.same(w.visibleTasks(id, 'a-service'), [a2], id)
  }
})

t.test('on managers an endpoint is eligible only under its service’s name and on its service’s networks', async (t) => {
  const { sim: w, a1, b1 } = await setUp()
  const eligible = (of: string): readonly string[] =>
    w
      .process('m1')
      .endpoints.list()
      .filter(({ task, eligible }) => task === of && eligible)
      .map(({ serviceName, networks }) => `${serviceName} ${networks.join()}`)
  t.same(eligible(a1), ['a-service a'])
  t.same(eligible(b1), ['b-service b'])
  const w1 = w.process('w1').networks
  w1.set(networkA, a1, { serviceName: 'b-service', host: '6.6.6.6', ports: [], state: 'ready' })
  w.run(500)
  t.same(eligible(a1), [], 'it is no task of the service it names')
  await w.runTask(serviceB, 9, 'w1')
  w.run(500)
  w1.set(networkA, a1, { serviceName: 'a-service', host: '10.0.0.1', ports: [], state: 'ready' })
  w.run(500)
  t.same(eligible(a1), ['a-service a'])
  w1.set(networkB, a1, { serviceName: 'a-service', host: '6.6.6.6', ports: [], state: 'ready' })
  w.run(500)
  t.same(eligible(a1), [], 'its service is not on that network')
})

t.test('on managers an endpoint is eligible only if the store assigns its task to the publishing node', async (t) => {
  const { sim: w, a2 } = await setUp()
  const w1 = w.process('w1').networks
  w1.set(networkA, a2, { serviceName: 'a-service', host: '6.6.6.6', ports: [], state: 'ready' })
  w1.set(networkA, `${serviceA}.7.1`, { serviceName: 'a-service', host: '6.6.6.6', ports: [], state: 'ready' })
  w.run(500)
  const forgedEndpoints = (id: string): readonly Endpoint[] =>
    w
      .process(id)
      .endpoints.list()
      .filter(({ host }) => host === '6.6.6.6')
  t.equal(forgedEndpoints('m1').length, 2)
  t.ok(forgedEndpoints('m1').every(({ eligible }) => !eligible))
})

t.test('a network that is removed is forgotten on managers', async (t) => {
  const { sim: w, b1 } = await setUp()
  await w.report(b1, 'failed')
  await w.submit({ op: 'service.remove', id: serviceB }, { op: 'network.remove', id: networkB.id })
  w.run(10_000)
  w.sent = []
  w.run(5_000)
  t.notOk(w.sent.some(({ message }) => message.scope === scopeOf(networkB)))
  t.ok(w.sent.some(({ message }) => message.scope === scopeOf(networkA)))
})

t.test(
  'a manager’s own task has its endpoint although its tables do not know the network yet, and for as long as it runs',
  async (t) => {
    const { sim: w } = await setUp()
    const { networks } = w.process('m1')
    const early = { id: 'network0000c', name: 'c' }
    networks.attach(early)
    networks.set(early, `${serviceA}.8.1`, { serviceName: 'c-service', host: '10.0.0.1', ports: [], state: 'ready' })
    const isVisible = (): boolean => w.visibleTasks('m1').includes(`${serviceA}.8.1`)
    await w.submit({ op: 'network.create', id: 'network0000d', name: 'd', labels: {} })
    t.ok(isVisible(), 'after a change to another network')
    await w.submit({ op: 'network.create', ...early, labels: {} })
    await w.submit({ op: 'network.remove', id: early.id })
    t.ok(isVisible(), 'removed while it runs')
    networks.detach(early)
    t.notOk(isVisible())
  },
)

t.test('a demoted manager keeps only its own networks and relays nothing', async (t) => {
  const { sim: w, a1, a2 } = await setUp()
  const own = await w.runTask(serviceB, 2, 'm3')
  w.run(1_000)
  await w.runTask(serviceA, 3, 'w1')
  w.process('m3').networks.become('worker')
  t.same(w.visibleTasks('m3', 'a-service'), [])
  t.ok(w.visibleTasks('m3', 'b-service').includes(own))
  w.sent = []
  await w.report(a1, 'failed')
  await w.report(a2, 'failed')
  w.run(5_000)
  const passedOn = w.sent.filter(
    ({ from, message }) =>
      from === 'm3' &&
      isEndpointGossip({ message }) &&
      message.type === 'deltas' &&
      message.deltas.some(({ owner }) => owner !== 'm3'),
  )
  t.same(passedOn, [])
})

t.test('a quiet network of thirty workers costs each of them less than a kilobyte a second', async (t) => {
  const workers = Array.from({ length: 30 }, (_each, n) => `w${n + 1}`)
  const w = await NetworkGossipSim.open(['m1', 'm2', 'm3', ...workers])
  for (const [n, worker] of workers.entries()) await w.runTask(serviceA, n + 1, worker)
  t.ok(w.until(10_000, () => [...workers, 'm1', 'm3'].every((id) => w.visibleTasks(id).length === 30)) <= 1_500)
  w.run(5_000)
  w.sent = []
  w.run(20_000)
  const [worker, manager] = ['w', 'm'].map((kind) =>
    w.sent
      .filter((each) => isEndpointGossip(each) && each.from.startsWith(kind))
      .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
  )
  t.ok((worker as number) / 30 / 20 < 1_000, `${(worker as number) / 30 / 20} bytes a second each`)
  t.ok((manager as number) / 3 / 20 < 2_000, `${(manager as number) / 3 / 20} bytes a second of a manager`)
})
