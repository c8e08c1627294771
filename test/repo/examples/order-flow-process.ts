/** A peer that runs the handlers of examples/order-flow, and takes commands over IPC. Each step takes a while, so that kills hit it. */
import { setTimeout } from 'node:timers/promises'
import { silentLogger } from '../../../lib/base/logger.js'

const { createPeer }: typeof import('../../../lib/index.js') = await import(
  new URL('../../../npm/index.js', import.meta.url).href
)
const { openShop } = await import(new URL('../../../../examples/order-flow/orders.mjs', import.meta.url).href)

const peer = await createPeer({ ...JSON.parse(process.argv[2]!), logger: silentLogger })
const shop = openShop(peer, () => setTimeout(Math.random() * 300))
shop.work({ concurrency: 2 })

const commands = {
  status: () => peer.status(),
  invite: (role: 'manager' | 'worker') => peer.invite(role),
  place: async (ids: readonly string[]) => (await Promise.all(ids.map((id) => shop.place(id, ['book', 'lamp', 'mug'])))).length,
  totals: async () => Object.fromEntries((await peer.queues.list()).items.map(({ name, totals }) => [name, totals])),
  counters: async () =>
    Object.fromEntries(await Array.fromAsync(peer.kv.list('order-'), ({ key, value }) => [key, Number(Buffer.from(value))])),
}
export type Commands = typeof commands

process.on('message', async ([name, argument]: [keyof Commands, never]) => process.send?.([await commands[name](argument)]))
process.on('disconnect', () => process.exit())
process.send?.([peer.id])
