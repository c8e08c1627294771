/** Runs the orders of examples/order-flow in real processes, and kills workers and leaders with SIGKILL at random moments. */
import { setTimeout } from 'node:timers/promises'
import t from 'tap'
import { AppProcesses } from '../../cluster/features/coordination/app-processes.js'
import { eventually } from '../../support/cluster.js'
import type { Commands } from './order-flow-process.js'

const steps = ['charge', 'pack', 'parcel/book', 'parcel/lamp', 'parcel/mug', 'mail']

t.test('every step of every order commits exactly once', { timeout: 600_000 }, async (t) => {
  await using cluster = new AppProcesses<Commands>(new URL('./order-flow-process.js', import.meta.url))
  await cluster.startManagers()
  const [worker, ids] = [await cluster.add('worker'), [] as string[]]
  for (let round = 0; round < 8; round++) {
    const [leader, placed] = [await cluster.leader(), Array.from({ length: 20 }, (_, at) => `order-${round}.${at}`)]
    await leader.call('place', placed)
    ids.push(...placed)
    // This chooses the moment of the kill. Nothing depends on its length.
    await setTimeout(Math.random() * 2_000)
    const victim = round % 2 === 0 ? worker : leader
    await victim.kill()
    await victim.start()
  }
  const leader = await cluster.leader()
  const isDone = async () => {
    const totals = await leader.call('totals')
    return totals.orders?.completed === ids.length ? totals : undefined
  }
  const { orders, parcels } = await eventually('every order is completed', isDone)
  t.strictSame(await leader.call('counters'), Object.fromEntries(ids.flatMap((id) => steps.map((step) => [`${id}/${step}`, 1]))))
  t.equal(parcels?.added, 3 * ids.length, 'no child was added twice')
  t.ok(orders!.lost + parcels!.lost > 0, 'the kills interrupted some steps')
})
