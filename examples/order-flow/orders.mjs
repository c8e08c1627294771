// An order is one job with steps: charge the card, wait, pack each item, and send a mail.
import { createQueue, RetryLaterError } from 'skein/queue'

export function openShop(cluster, log = console.log) {
  const orders = createQueue(cluster, 'orders', { attemptsMax: 10 })
  const parcels = createQueue(cluster, 'parcels', { attemptsMax: 10 })

  // A step may run again after a crash, so a real shop passes the job's id to its payment and mail services as an idempotency
  // key. The counters need no such care, because each is committed together with its step.
  const count = (commit, key) => commit([], [{ key, increment: 1 }])

  async function order({ id, data, commit, results }) {
    const { step = 'charge', items } = data
    count(commit, `${id}/${step}`)
    if (step === 'charge') {
      await log(`${id}: charged`)
      // The customer has a second to cancel.
      throw new RetryLaterError({ data: { items, step: 'pack' }, delayMs: 1_000 })
    }
    if (step === 'pack') {
      await log(`${id}: packing ${items.length} items`)
      const after = items.map((item) => parcels.prepare({ order: id, item }))
      throw new RetryLaterError({ data: { items, step: 'mail' }, after })
    }
    const mail = `your ${(await results(parcels)).join(', ')} are on their way`
    await log(`${id}: mailed "${mail}"`)
    return mail
  }

  async function pack({ data: { order, item }, commit }) {
    count(commit, `${order}/parcel/${item}`)
    await log(`${order}: packed the ${item}`)
    return item
  }

  return {
    place: (id, items) => orders.add({ items }, { id }),
    work(options) {
      orders.work(order, options)
      parcels.work(pack, options)
    },
  }
}
