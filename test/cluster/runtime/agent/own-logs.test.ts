/**
 * Tests reading service logs from a worker, with and without a reachable manager. A notice in the stream marks missing lines:
 * `tailed` (cut by `head` or `tail`), `deleted` (over the size limit) or `unanswered` (a node could not be queried).
 */
import '../../../support/short-watch.js'
import { once } from 'node:events'
import t from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import type { LogLine } from '../../../../lib/protocol/contract/insight/logs.js'
import { type InlineFunction, inlineDriver } from '../../../../lib/runtime/drivers/inline/inline-driver.js'
import { eventually } from '../../../support/cluster.js'
import { bootstrapCluster, realNetwork, type TestNode } from '../../test-nodes.js'

const writers = new Map<string | undefined, (line: string) => void>()
const talk: InlineFunction = async ({ log, args, signal }) => {
  for (const word of ['one', 'two', 'three']) log(word)
  writers.set(args[0], log)
  await once(signal, 'abort')
}
const specOf = (name: string) => ({ name, task: { driver: 'inline', command: ['talk', name] } })

async function texts(lines: AsyncIterable<LogLine>): Promise<string[]> {
  const found: string[] = []
  for await (const { notice, text } of lines) found.push(notice ?? text)
  return found
}

t.test('a log response reports what it omits, and a worker serves its own logs without a manager', async (t) => {
  const options = { drivers: [inlineDriver({ functions: { talk } })], logs: { bytesMax: 1024 ** 2 } }
  const { managers, workers } = await bootstrapCluster(t, 1, 1, { network: realNetwork(systemClock), options })
  const [manager, worker] = [managers[0] as TestNode, (workers[0] as TestNode).peer]
  const client = manager.peer
  await client.nodes.drain('m1')
  await client.namespaces.create({ name: 'shop', allow: ['process'] })
  await client.services.create(specOf('web'), { wait: true })
  await client.services.create(specOf('chatty'), { wait: true })
  const foreign = await client.namespace('shop').services.create(specOf('till'), { wait: true })
  for (let line = 0; line < 400; line++) writers.get('chatty')?.('x'.repeat(10_000))

  // Columns: service, options, and the expected lines and notices. Only `coverage: true` asks for the `tailed` notice.
  const cases = [
    ['web', { tail: 1 }, ['three']],
    ['web', { tail: 1, coverage: true }, ['three', 'tailed']],
    ['web', { tail: 3, coverage: true }, ['one', 'two', 'three']],
    ['web', { grep: 't', tail: 1, coverage: true }, ['three', 'tailed']],
    ['web', { head: 2, coverage: true }, ['one', 'two', 'tailed']],
    ['chatty', { grep: 'two' }, ['deleted']],
  ] as const
  for (const [name, request, expected] of cases) t.same(await texts(worker.services.logs(name, request)), expected)
  await t.rejects(texts(client.services.logs('web', { head: 1, tail: 1 })), { code: 'ERR_SKEIN_INVALID_OPTION' })

  await manager.stop()
  for (const [name, request, expected] of cases)
    t.same(await texts(worker.services.logs(name, request)), [...expected, 'unanswered'])
  t.same(await texts(worker.tasks.logs('web.1', { tail: 1 })), ['three', 'unanswered'])
  for (const ref of ['till', foreign.id])
    for (const namespace of ['default', '*'])
      await t.rejects(texts(worker.namespace(namespace).services.logs(ref)), /without a manager/)
  await t.rejects(texts(worker.namespace('shop').services.logs('till')), { code: 'ERR_SKEIN_FORBIDDEN' })

  const [followed, stop] = [[] as string[], new AbortController()]
  const following = (async () => {
    for await (const { notice, text } of worker.services.logs('web', { follow: true, signal: stop.signal }))
      if (notice === undefined && !text.startsWith('[skein]')) followed.push(text)
  })()
  const print = async (word: string): Promise<void> => {
    writers.get('web')?.(word)
    await eventually(word, async () => followed.includes(word))
  }
  await print('four')
  await manager.start()
  await eventually('the manager answers', async () => (await texts(worker.services.logs('web'))).at(-1) === 'four')
  await print('five')
  stop.abort()
  await following
  t.same(followed, ['one', 'two', 'three', 'four', 'five'])

  const held: string[] = []
  for await (const { notice, text } of worker.services.logs('web', { follow: true, tail: 1 })) {
    if (notice !== undefined) writers.get('web')?.('six')
    else if (!text.startsWith('[skein]')) held.push(text)
    if (text === 'five') await manager.stop()
    if (text === 'six') break
  }
  t.same(held, ['five', 'six'], 'an open stream goes on after a notice when the last manager stops')
})
