/** The kinds of problem with volumes. They run in virtual time on a `FileHost`, which stands in for an engine. */
import type { Peer, ServiceSpec } from '../../../../../lib/index.js'
import { FileHost } from '../../../file-hosts.js'
import type { Row, Scene } from './play.js'

const image = `registry.test/app@sha256:${'0'.repeat(64)}`

/** The service `db` has its volume on h1, and h2 is idle. */
async function startDatabase(scene: Scene, more: Partial<ServiceSpec> = {}) {
  const add = async (name: string): Promise<{ peer: Peer; host: FileHost }> => {
    const host = new FileHost(scene.t)
    return { host, peer: await scene.addWorker(name, { drivers: [host.driver()] }) }
  }
  const h1 = await add('h1')
  const task = { image, command: ['serve'], mounts: [{ type: 'volume', source: 'rows', target: '/db' }] } as const
  await scene.peer.services.create({ name: 'db', task, ...more }, { wait: true })
  h1.host.write('rows/orders', 'one')
  return { h1, h2: await add('h2'), add }
}

export const dataRows: readonly Row[] = [
  {
    topic: 'tasks',
    name: 'a task whose data is on a drained node',
    remedy: /skein node activate/,
    async cause(scene) {
      await startDatabase(scene)
      await scene.peer.nodes.drain('h1', { force: true })
      scene.values.NODE = 'h2'
    },
    cures: ['node activate', 'volume move'],
  },
  {
    topic: 'copies',
    name: 'snapshots that cannot be reached',
    remedy: /^run skein volume snapshot create/,
    async cause(scene) {
      const { h2, add } = await startDatabase(scene)
      await scene.peer.volumes.copy('rows', { wait: true })
      await h2.peer.stop()
      await scene.until('h2 is down', async () => (await scene.peer.nodes.get('h2')).state === 'down')
      await scene.peer.nodes.remove('h2')
      await add('h3')
    },
    cures: ['volume snapshot create'],
  },
  {
    topic: 'copies',
    name: 'a scheduled snapshot that has failed',
    remedy: /^fix the cause, then run skein volume snapshot create/,
    async cause(scene) {
      await startDatabase(scene, { backup: { cron: '*/10 * * * *' } })
      await scene.peer.nodes.drain('h2')
    },
    fix: ({ peer }) => peer.nodes.activate('h2'),
    cures: ['volume snapshot create'],
  },
  {
    topic: 'copies',
    name: 'an overdue snapshot',
    title: /is overdue/,
    remedy: /^run skein volume snapshot create/,
    async cause(scene) {
      await startDatabase(scene, { backup: { cron: '@daily' } })
      scene.world.skipDays?.(2)
      const { volumes } = scene.peer
      const { id } = await scene.until('there is a snapshot', async () => (await volumes.copies()).items[0])
      await scene.pass(10_000)
      await volumes.discard(id)
    },
    cures: ['volume snapshot create'],
  },
  {
    topic: 'copies',
    name: 'an overdue snapshot that is under way',
    title: /is overdue/,
    remedy: /see skein volume transfers/,
    async cause(scene) {
      const { h2 } = await startDatabase(scene, { backup: { cron: '* * * * *' } })
      Object.defineProperty(h2.host, 'isHung', { get: () => scene.isBroken })
    },
  },
  {
    topic: 'volume',
    name: 'a move that makes no progress',
    remedy: /see skein volume transfers/,
    async cause(scene) {
      const { h2 } = await startDatabase(scene)
      Object.defineProperty(h2.host, 'isHung', { get: () => scene.isBroken })
      await scene.peer.volumes.move('rows', 'h2')
    },
  },
]
