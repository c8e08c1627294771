/**
 * Tests the isolation of namespaces on a real peer. `namespace(name)` scopes the API to one, and `*` reads all that the caller
 * may see. Unscoped calls use `default`, which is the only namespace open to a worker's join string.
 */
import '../../../support/short-watch.js'
import { once } from 'node:events'
import t from 'tap'
import { type Change, connect, inlineDriver } from '../../../../lib/index.js'
import { eventually, startPeer } from '../../../support/cluster.js'

const drivers = () => [inlineDriver({ functions: { serve: async ({ signal }) => void (await once(signal, 'abort')) } })]
const web = { name: 'web', task: { driver: 'inline', command: ['serve'], secrets: ['key'] } }
const notFound = { code: 'ERR_SKEIN_NOT_FOUND' }

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}

t.test('two namespaces can use the same object names, and neither can see or change the objects of the other', async (t) => {
  const peer = await startPeer(t, { drivers: drivers(), monitoring: { listen: '127.0.0.1:0' } })
  const client = await connect(await peer.invite('manager'))
  t.teardown(() => client.stop())
  const [shop, blog] = [client.namespace('shop'), peer.namespace('blog')]
  await t.rejects(shop.services.list(), { ...notFound, message: /namespace shop/ })
  for (const name of ['shop', 'blog']) await client.namespaces.create({ name, allow: ['process'] })
  const since = (await shop.services.list()).version

  const made = []
  for (const each of [shop, blog]) {
    await t.rejects(each.services.create(web), { ...notFound, message: /secret key/ })
    await each.secrets.create({ name: 'key', data: 'x' }, { requestId: 'the same' })
    made.push(await each.services.create(web, { wait: true }))
  }
  t.match(made, [{ namespace: 'shop' }, { namespace: 'blog' }])
  const [ours, theirs] = made.map(({ id }) => id) as [string, string]

  t.strictSame((await client.services.list()).items, [])
  t.match((await shop.tasks.list()).items, { length: 1, 0: { service: ours, namespace: 'shop' } })
  t.equal((await shop.tasks.list({ node: peer.id })).items.length, 1)
  t.equal((await client.namespace('*').services.list()).items.length, 2)
  const metrics = await (await fetch(`http://${peer.monitoring?.address}/metrics`)).text()
  for (const name of ['shop', 'blog']) t.match(metrics, `skein_service_running_tasks{namespace="${name}",service="web"} 1`)
  await blog.services.create({ ...web, name: 'stuck', placement: { constraints: ['node.name == none'] } })
  t.match(JSON.stringify(await client.doctor()), 'blog/stuck runs 0 of 1')
  await t.rejects(client.namespace('*').services.remove(theirs), { code: 'ERR_SKEIN_INVALID_OPTION' })
  for (const ref of [theirs, theirs.slice(0, 8)]) {
    await t.rejects(shop.services.get(ref), notFound)
    await t.rejects(shop.services.remove(ref), notFound)
    await t.rejects(client.services.scale(ref, 0), notFound)
    await t.rejects(all(shop.services.logs(ref)), notFound)
  }
  await t.rejects(shop.tasks.get(`${theirs}.1.1`), notFound)

  const changes: Change[] = []
  for await (const change of shop.watch({ since })) {
    // A mark says that the watch has caught up.
    if (change.type === 'mark') break
    changes.push(change)
  }
  const seen = [changes, await all(shop.events())]
  t.match(JSON.stringify(seen[0]), ours)
  t.notMatch(JSON.stringify(seen), new RegExp(`${theirs}|blog`))

  const app = await connect(await peer.invite('worker'))
  t.teardown(() => app.stop())
  for (const name of ['shop', 'none']) await t.rejects(app.namespace(name).services.list(), { code: 'ERR_SKEIN_FORBIDDEN' })
  t.strictSame((await app.namespace('*').tasks.list()).items, [])
  t.notMatch(JSON.stringify([await all(app.events()), await app.namespaces.list()]), /shop/)

  await t.rejects(client.namespaces.remove('shop'), { code: 'ERR_SKEIN_PRECONDITION', message: /services: web; secrets: key/ })
  await shop.services.remove('web', { wait: true })
  await shop.secrets.remove('key')
  await eventually('the tasks are gone', async () => (await shop.tasks.list()).items.length === 0)
  await client.namespaces.remove('shop')
  t.strictSame(
    (await client.namespaces.list()).items.map(({ name }) => name),
    ['blog', 'default'],
  )
})
