/** Tests the upgrade from a release below the minimum: all peers are stopped, and started again with this build (`this`). */
import t from 'tap'
import { releaseLevel } from '../../../../lib/base/version.js'
import { connect } from '../../../../lib/index.js'
import { eventually } from '../../../support/cluster.js'
import { lacksRelease } from '../../../support/earlier-releases.js'
import { freePorts } from '../../../support/ports.js'
import { get, webTask } from '../../../support/web.js'
import { ReleaseYard } from '../../releases.js'

const timeout = 200_000
t.setTimeout(4 * timeout)

for (const release of ['0.4.0', '0.9.0'] as const)
  for (const signal of ['SIGTERM', 'SIGKILL'] as const)
    t.test(
      `a cluster of ${release} starts with all its data after ${signal}`,
      { skip: lacksRelease(release), timeout },
      async (t) => {
        const yard = new ReleaseYard(release)
        t.teardown(() => yard.close())
        const names = ['m1', 'm2', 'm3', 'w1']
        const ports = await freePorts(names.length)
        const flagsOf = (name: string) => [
          '--no-docker',
          '--publish-address',
          '127.0.0.1',
          '--http-port',
          `${ports[names.indexOf(name)]}`,
        ]
        const peers = [await yard.start(release, 'm1', '--invite', ...flagsOf('m1'))]
        const { manager = '', worker = '' } = peers[0]?.ready.invite ?? {}
        for (const name of names.slice(1))
          peers.push(await yard.start(release, name, '--join', name === 'w1' ? worker : manager, ...flagsOf(name)))

        const old = await (await yard.library(release)).connect(manager)
        await eventually('three voters', async () => (await old.clusterStatus()).quorum.voters === 3)
        await old.secrets.create({ name: 'db-password', data: 'hunter2' })
        const spec = {
          name: 'web',
          mode: { replicas: 2 },
          task: { ...webTask, secrets: ['db-password'] },
          routes: [{ host: 'shop.test' }],
          placement: { constraints: ['node.role==worker'] },
          update: { monitorMs: 100 },
        }
        await old.services.create(spec, { wait: true })
        await old.kv.put('key', 'äöü')
        const lock = await old.locks.acquire('schema')
        await lock.release()
        await old.stop()
        await Promise.all(peers.map((peer) => peer.end(signal)))

        await Promise.all(names.map((name) => yard.start('this', name, ...flagsOf(name))))
        await using client = await connect(manager, { discover: true })
        await eventually('the level rises', async () => (await client.clusterStatus()).level === releaseLevel)
        t.equal(await client.kv.getText('key'), 'äöü')
        t.equal(await client.secrets.matches('db-password', 'hunter2'), true)
        await using next = await client.locks.acquire('schema')
        t.ok(next.fence > lock.fence)
        for (const port of ports)
          await eventually(
            'the route works',
            async () => (await get('127.0.0.1', `http://shop.test:${port}/`).catch(() => undefined))?.status === 200,
          )
        await eventually('both tasks run', async () => (await client.services.get('web')).running === 2)
        t.equal((await client.services.get('web')).specVersion, 1)
        await t.resolves(client.services.update('web', () => ({ ...spec, task: webTask }), { wait: true }))
      },
    )

t.test(
  'the tasks of a forgotten worker are replaced, and a problem says why',
  { skip: lacksRelease('0.9.0'), timeout },
  async (t) => {
    const yard = new ReleaseYard('0.9.0')
    t.teardown(() => yard.close())
    const m1 = await yard.start('0.9.0', 'm1', '--invite', '--no-docker', '--availability', 'pause')
    const { manager = '', worker = '' } = m1.ready.invite ?? {}
    await yard.start('0.9.0', 'w1', '--join', worker, '--no-docker')
    const old = await (await yard.library('0.9.0')).connect(manager)
    await old.services.create({ name: 'web', task: webTask, update: { monitorMs: 100 } }, { wait: true })
    await old.nodes.activate('m1')
    await old.stop()
    await m1.end('SIGTERM')

    await yard.start('this', 'm1', '--no-docker')
    await using client = await connect(manager)
    // Membership still sees the worker. Trusting that would keep it up for `sessionlessMs`, which is longer than this test may take.
    await eventually('w1 is down', async () => (await client.nodes.get('w1')).state === 'down')
    const runsHere = async () =>
      (await client.tasks.list()).items.some((task) => task.nodeName === 'm1' && task.observed === 'running')
    await eventually('its task is replaced', runsHere)
    const problem = (await client.problems()).items.find(({ kind }) => kind === 'node')
    t.match(problem, { title: 'Node w1 cannot connect until it is upgraded', detail: /last ran skein 0\.9\.0/ })
  },
)
