/**
 * Helpers for testing that subscribers miss nothing while managers restart. They send a steady stream of broadcasts and queue
 * jobs in virtual time, and compare what each subscriber received with what was sent.
 */
import type { Test } from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import type { Cluster, Subscription } from '../../../../lib/index.js'
import { eventually, pass, startCluster } from '../../support.js'

type App = Pick<Cluster, 'broadcast' | 'subscribe' | 'duties' | 'queues'>

/** Records the broadcasts and queue events that `app` receives, and 'gap' wherever skein reports that some may be missing. */
export async function listen(app: App) {
  const seen = { messages: [] as unknown[], events: [] as unknown[] }
  const collect = async <Item>(into: unknown[], items: Subscription<Item>, show: (item: Item) => unknown) => {
    for await (const item of items) into.push(show(item))
  }
  const messages = app.subscribe('news', { onGap: () => seen.messages.push('gap') })
  const events = createQueue(app, 'q').events({ onGap: () => seen.events.push('gap') })
  void collect(seen.messages, messages, (message) => message)
  void collect(seen.events, events, ({ id, type }) => `${id} ${type}`)
  await Promise.all([messages.ready, events.ready])
  return seen
}

/** Returns a function that stops the traffic, and checks that each subscriber has received exactly what was sent. */
export async function startTraffic(t: Test, sender: App, subscribers: readonly App[]): Promise<() => Promise<void>> {
  const [queue, over, seen] = [createQueue(sender, 'q'), new AbortController(), await Promise.all(subscribers.map(listen))]
  const sent = { messages: [] as number[], events: [] as string[] }
  // Without a rate limit, the leader may take a job early for a worker and put it back, which adds two events.
  await queue.configure({ rateMax: 10_000 })
  const worker = queue.work(() => undefined)
  const repeat = async (action: (count: number) => Promise<unknown>, everyMs: number) => {
    for (let count = 0; !over.signal.aborted; await pass(everyMs)) await action(count++)
  }
  const broadcast = (count: number) => sender.broadcast('news', count).then(() => sent.messages.push(count))
  const runJob = async (count: number) => {
    await (await queue.add(null, { id: `j${count}` })).result()
    sent.events.push(...['waiting', 'active', 'completed'].map((type) => `j${count} ${type}`))
  }
  const running = Promise.all([repeat(broadcast, 10), repeat(runJob, 40)])
  return async () => {
    over.abort()
    await running
    await Promise.all([broadcast(sent.messages.length), runJob(-1)])
    await worker.stop()
    for (const each of seen) {
      const hasLast = (kind: keyof typeof sent) => each[kind].at(-1) === sent[kind].at(-1)
      await eventually('the last ones arrive', async () => hasLast('messages') && hasLast('events'))
      t.equal(each.messages.join('\n'), sent.messages.join('\n'), `${sent.messages.length} broadcasts`)
      t.equal(each.events.join('\n'), sent.events.join('\n'), `${sent.events.length} events`)
    }
  }
}

/** Restarts the three managers one after another, `deploys` times, under traffic. */
export async function rollUnderTraffic(t: Test, deploys: number): Promise<void> {
  const { managers, workers, client } = await startCluster(t, { workers: 1 })
  const worker = workers[0]!.peer
  await client.namespaces.create({ name: 'shop' })
  const checks = [
    await startTraffic(t, client, [client, worker]),
    await startTraffic(t, client.namespace('shop'), [client.namespace('shop')]),
  ]
  const onManagers = await Promise.all(managers.map(({ peer }) => listen(peer)))
  const { term } = managers[0]!.peer.status()
  for (let deploy = 0; deploy < deploys; deploy++) {
    for (const manager of managers) {
      await pass(100)
      await manager.stop()
      onManagers.push(await listen(await manager.start()))
    }
  }
  for (const check of checks) await check()
  t.ok(managers[0]!.peer.status().term >= term + deploys, 'each deploy changed the leader')
  const isComplete = ({ messages, events }: (typeof onManagers)[number]) =>
    !events.includes('gap') && messages.every((message, at) => message === Number(messages[0]) + at)
  t.ok(onManagers.every(isComplete), 'no manager missed anything while it ran')
}
