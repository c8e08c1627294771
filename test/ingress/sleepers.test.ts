import t from 'tap'
import { Catalog } from '../../lib/discovery/index.js'
import { Sleepers, waitersMax } from '../../lib/ingress/proxy/sleepers.js'

const web = { id: 'web', name: 'web', networks: [], ports: [], wakeTimeoutMs: 1 }
const never = Number.POSITIVE_INFINITY

function asleep(wake: (service: string) => Promise<void>) {
  const catalog = new Catalog()
  catalog.apply({ isComplete: true, services: [{ ...web, isAsleep: true }], tasks: [], removed: [] })
  return { catalog, sleepers: new Sleepers(catalog, wake) }
}

await t.test('many clients cause one call, one of them tries the task, and their number is bounded', async (t) => {
  let [calls, resumed] = [0, 0]
  const { catalog, sleepers } = asleep(async () => void calls++)
  const waits = Array.from({ length: waitersMax }, () => sleepers.wait('web', never, undefined).then(() => resumed++))
  t.throws(() => sleepers.wait('web', never, undefined), /4096 clients wait/)
  t.equal(sleepers.idleMs('web'), 0)
  const tasks = [{ id: 'one', service: 'web', node: 'n', address: '', state: 'ready' as const }]
  catalog.apply({ isComplete: true, services: [web], tasks, removed: [] })
  await waits[0]
  t.strictSame({ calls, resumed }, { calls: 1, resumed: 1 })
  sleepers.release('web')
  t.equal((await Promise.all(waits)).length, waitersMax)
})

await t.test('a refused call is repeated and explained, and a client that leaves stops waiting', async (t) => {
  const client = { destroyed: false }
  let calls = 0
  const { sleepers } = asleep(async () => {
    client.destroyed = ++calls === 2
    throw new Error('no quorum')
  })
  await sleepers.wait('web', never, client)
  t.strictSame([calls, sleepers.whyAsleep('web')], [2, 'no quorum'])
})

await t.test('the removal of the service ends the wait', async (t) => {
  const { catalog, sleepers } = asleep(async () => undefined)
  const waiting = sleepers.wait('web', never, undefined)
  catalog.apply({ isComplete: true, services: [], tasks: [], removed: [] })
  await t.resolves(waiting)
})
