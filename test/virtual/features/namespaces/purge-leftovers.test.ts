/**
 * A purge removes a namespace with all its contents. Tests what happens to the volumes and log files that its tasks left on
 * nodes.
 */
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { inlineDriver, type RuntimeDriver } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../support.js'

/** A custom driver that supports mounts, but has no images and cannot list or delete volumes. */
function sandbox(): RuntimeDriver {
  const driver = inlineDriver({
    functions: {
      async serve({ signal, log }) {
        log('private')
        await once(signal, 'abort')
      },
    },
  })
  return { ...driver, name: 'sandbox', abilities: ['mounts'] }
}

const stack = (more = '') => ({
  name: 'app',
  text: `{services: {web: {x-skein-driver: sandbox, command: serve, ${more}}}, volumes: {data: {}}}`,
})

t.test("a driver without images gets a stack file's volumes, and a purge says that their data stays", async (t) => {
  const peer = await startPeer(t, { name: 'm1', drivers: [sandbox()] })
  await peer.namespaces.create({ name: 'shop', allow: ['drivers'] })
  const { stacks, services } = peer.namespace('shop')
  await stacks.deploy(stack('volumes: ["data:/data"]'))
  t.match((await services.get('app_web')).spec.task.mounts, [{ type: 'volume', source: 'app_data', target: '/data' }])
  const listed = (await peer.namespaces.remove('shop', { purge: true })).filter(({ sort }) => sort.startsWith('volumes'))
  t.match(listed, { length: 1, 0: { sort: /data stays/, names: ['app_data on m1'] } })
})

t.test("a purge deletes only its namespace's log files, also on a node that was away", async (t) => {
  const [peer, dir] = [await startPeer(t, {}), freshDir(t)]
  const worker = await startPeer(t, { dir, join: await peer.invite('worker'), drivers: [sandbox()] })
  const ids = new Map<string, string>()
  const logged = (): string =>
    [...ids]
      .flatMap(([name, id]) => (readdirSync(join(dir, 'tasks/logs')).some((file) => file.startsWith(id)) ? name : []))
      .join()
  for (const name of ['shop', 'blog', 'wiki']) {
    await peer.namespaces.create({ name, allow: ['drivers'] })
    await peer.namespace(name).stacks.deploy(stack())
    ids.set(name, (await peer.namespace(name).services.get('app_web')).id)
  }
  t.equal(logged(), 'shop,blog,wiki')
  await peer.namespaces.remove('shop', { purge: true })
  await eventually('the logs of shop go', async () => logged() === 'blog,wiki')
  await peer.namespace('blog').stacks.remove('app')
  await worker.stop()
  await peer.namespaces.remove('blog', { purge: true })
  await startPeer(t, { dir, drivers: [sandbox()] })
  await eventually('the logs of blog go', async () => logged() === 'wiki')
})
