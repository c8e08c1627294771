/**
 * Tests the service logs that a node retains on disk. Besides lines, a result can contain notices: `cut` if it was truncated, and
 * `unanswered` if a node did not respond.
 */
import '../../../support/short-watch.js'
import t from 'tap'
import type { LogLine } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

async function texts(lines: AsyncIterable<LogLine>): Promise<string[]> {
  const found: string[] = []
  for await (const { notice, node, text } of lines) found.push(notice === undefined ? text : `${notice} ${node}`)
  return found
}

t.test('service logs can be searched after the tasks are gone and the node has restarted', { timeout: 180_000 }, async (t) => {
  const manager = await startPeer(t, { name: 'm1', availability: 'drain' })
  const options = { name: 'w1', dir: freshDir(t), join: await manager.invite('worker') }
  const worker = await startPeer(t, options)
  const { services, tasks } = manager
  const search = (grep: string, more = {}) => texts(services.logs('web', { grep, ...more }))
  const scaleToZero = async (): Promise<void> => {
    await services.scale('web', 0)
    await eventually('no task is listed', async () => (await tasks.list()).items.length === 0 || undefined)
  }
  // Prints more output than the driver keeps for a task.
  const script = 'echo payment refused >&2; seq -f %0200g 15000; printf "no line break"; exec sleep 1000'
  await services.create({ name: 'web', task: { command: ['sh', '-c', script] } })
  await eventually('the last number', async () => (await search('015000'))[0])
  const [first] = (await tasks.list()).items
  await scaleToZero()
  t.same(await search('PAYMENT', { ignoreCase: true }), ['payment refused'])
  t.same(await texts(services.logs('web', { tail: 1 })), ['no line break'])
  for (const ref of [first?.id ?? '', 'web.1']) t.same(await texts(tasks.logs(ref, { streams: ['stderr'] })), ['payment refused'])
  await t.rejects(texts(tasks.logs('web.2')), { code: 'ERR_SKEIN_NOT_FOUND' })
  const all = await search('0')
  // A search returns the newest 10,000 of the 15,000 matches, then the notice.
  t.same([all.length, Number(all[0]), all.at(-1)], [10_001, 5_001, 'cut '])
  await t.rejects(async () => await search('x'.repeat(257)), { code: 'ERR_SKEIN_INVALID_OPTION', message: /256/ })
  await t.rejects(search('x', { follow: true, until: new Date() }), { code: 'ERR_SKEIN_INVALID_OPTION', message: /follow/ })

  await worker.stop()
  t.same(await search('payment'), ['unanswered w1'])
  await startPeer(t, options)
  const followed = services.logs('web', { grep: 'payment', follow: true })[Symbol.asyncIterator]()
  const before: LogLine = (await followed.next()).value
  t.match(before, { text: 'payment refused', task: first?.id, node: 'w1' })
  await services.update('web', (spec) => ({
    ...spec,
    mode: { replicas: 1 },
    task: { command: ['sh', '-c', 'echo other; echo payment made; exec sleep 1000'] },
  }))
  t.match((await followed.next()).value, { text: 'payment made' })
  await followed.return?.()
  t.same(await search('payment'), ['payment refused', 'payment made'])

  await services.remove('web')
  await services.create({ name: 'web', mode: { replicas: 0 }, task: { command: ['true'] } })
  t.same(await search('payment'), [], 'a new service with the same name')
})
