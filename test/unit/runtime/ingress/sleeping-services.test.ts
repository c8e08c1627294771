/**
 * Tests scale-to-zero in the proxy: clients of a sleeping service wait while the proxy asks the leader to wake it. `hold` makes
 * new clients wait while the leader puts a service to sleep. The catalog is the node's list of services and tasks.
 */
import { PassThrough } from 'node:stream'
import t from 'tap'
import { Balancer, Catalog } from '../../../../lib/runtime/discovery/index.js'
import { IngressCounters } from '../../../../lib/runtime/ingress/proxy/counters.js'
import { Dialer } from '../../../../lib/runtime/ingress/proxy/dialer.js'
import { LocalTasks } from '../../../../lib/runtime/ingress/proxy/local-tasks.js'
import { SleepingServices, waitersMax } from '../../../../lib/runtime/ingress/proxy/sleeping-services.js'

const web = { id: 'web', name: 'web', networks: [], ports: [], wakeTimeoutMs: 1 }
const noTimeout = Number.POSITIVE_INFINITY

function asleep(wake: (service: string) => Promise<void>) {
  const catalog = new Catalog()
  catalog.apply({ isComplete: true, services: [{ ...web, isAsleep: true }], tasks: [], removed: [] })
  return { catalog, sleepers: new SleepingServices(catalog, wake) }
}

await t.test(
  'many waiting clients cause one wake call, one of them tries the task first, and their number is bounded',
  async (t) => {
    let [calls, resumed] = [0, 0]
    const { catalog, sleepers } = asleep(async () => void calls++)
    const waits = Array.from({ length: waitersMax }, () => sleepers.wait('web', noTimeout, undefined).then(() => resumed++))
    t.throws(() => sleepers.wait('web', noTimeout, undefined), /4096 clients wait/)
    t.equal(sleepers.idleMs('web'), 0)
    const tasks = [{ id: 'one', service: 'web', node: 'n', address: '', state: 'ready' as const }]
    catalog.apply({ isComplete: true, services: [web], tasks, removed: [] })
    await waits[0]
    t.strictSame({ calls, resumed }, { calls: 1, resumed: 1 })
    // The first client has reached the task, so the others may follow.
    sleepers.release('web')
    t.equal((await Promise.all(waits)).length, waitersMax)
  },
)

await t.test('a failed wake call is retried and its reason kept, and a client that disconnects stops waiting', async (t) => {
  const client = { destroyed: false }
  let calls = 0
  const { sleepers } = asleep(async () => {
    client.destroyed = ++calls === 2
    throw new Error('no quorum')
  })
  await sleepers.wait('web', noTimeout, client)
  t.strictSame([calls, sleepers.sleepReason('web')], [2, 'no quorum'])
})

await t.test('the removal of the service ends the wait', async (t) => {
  const { catalog, sleepers } = asleep(async () => undefined)
  const waiting = sleepers.wait('web', noTimeout, undefined)
  catalog.apply({ isComplete: true, services: [], tasks: [], removed: [] })
  await t.resolves(waiting)
})

/** A proxy whose service has the ready task `old`. Every task accepts at once. */
function awake() {
  const woken: string[] = []
  const { catalog, sleepers } = asleep(async (service) => void woken.push(service))
  // Updates the catalog, so that `id` is the service's only task.
  const show = (id: string, more = {}): void => {
    const tasks = [{ id, service: 'web', node: 'n', address: '', state: 'ready' as const }]
    catalog.apply({ isComplete: true, services: [{ ...web, wakeTimeoutMs: noTimeout, ...more }], tasks, removed: [] })
  }
  const local = new LocalTasks()
  local.connect = () => {
    const stream = new PassThrough()
    queueMicrotask(() => stream.emit('connect'))
    return stream
  }
  const [balancer, tunnels] = [new Balancer(catalog, () => 0), { to: () => Promise.reject(new Error('all tasks are local')) }]
  const dialer = new Dialer({ node: 'n', catalog, balancer, local, tunnels, sleepers, counters: new IngressCounters() })
  show('old')
  return { sleepers, show, woken, dial: async () => (await dialer.dial({ service: 'web', port: { protocol: 'tcp' } })).task }
}

await t.test('the last task of a sleeping service gets no client, and no wake call is made before it stops', async (t) => {
  const { show, dial, woken } = awake()
  show('old', { isAsleep: true })
  const client = dial()
  t.same(woken, [])
  show('next')
  t.equal(await client, 'next')
})

await t.test('a connection on its way to a task keeps the service busy', async (t) => {
  const { sleepers, dial } = awake()
  const client = dial()
  t.equal(sleepers.idleMs('web'), 0)
  await client
  t.ok(sleepers.idleMs('web') > 0)
})

await t.test('a held client gets the old task only if the leader cancels the sleep', async (t) => {
  for (const task of ['old', 'next']) {
    const { sleepers, show, dial } = awake()
    sleepers.hold('web', noTimeout)
    const client = dial()
    // A hold of 0 ms lifts the hold.
    if (task === 'old') sleepers.hold('web', 0)
    else show(task)
    t.equal(await client, task)
  }
})
