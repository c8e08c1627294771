/** Backs up a container whose health check is a command, again and again, on a real Docker engine. No pause may freeze it. */
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { createPeer, dockerDriver } from '../../../../lib/index.js'
import { enterLab } from '../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(3_600_000)
const engine = await lab.startEngine()
await engine.importBusybox()
const peer = await createPeer({
  dir: lab.dir(),
  listen: `${lab.here.address}:0`,
  drivers: [dockerDriver({ socket: engine.socket })],
})
t.teardown(() => peer.stop())

t.test('200 backups of a database that is probed every second never leave it frozen', async (t) => {
  const probe = { command: ['true'], timeoutMs: 30_000 }
  await peer.services.create(
    {
      name: 'db',
      task: {
        image: 'busybox',
        command: ['sh', '-c', 'while :; do date >> /data/log; sleep 1; done'],
        stopGraceMs: 0,
        mounts: [{ type: 'volume', source: 'rows', target: '/data' }],
        health: { ...probe, intervalMs: 1_000 },
        // A second, frequent check makes a pause meet a starting command in many of the backups.
        ready: { ...probe, intervalMs: 100 },
      },
    },
    { wait: true },
  )
  const target = { url: pathToFileURL(lab.dir()).href, passphrase: 'a long passphrase' }
  const containers = async () => (await engine.docker.listContainers()).filter(({ Image }) => !Image.includes('skein'))
  const [db] = await containers()
  t.same((await peer.backups.plan()).pauses, ['db.1'])
  for (let count = 1; count <= 200; count++) {
    const { volumes } = await peer.backups.run(target)
    const { State } = await engine.docker.getContainer(db?.Id ?? '').inspect()
    if (!t.same([volumes, State.Status], [['rows'], 'running'], `backup ${count}`)) break
  }
  await peer.services.remove('db')
})
