/**
 * Tests that the nodes' sessions end with their transfer. A session that stays open keeps a helper container on the volume, and
 * the next restore takes that for a writer. A `FileHost` is a fake Docker engine. `pass(ms)` advances virtual time.
 */
import t, { type Test } from 'tap'
import { FileHost } from '../../file-hosts.js'
import { eventually, freshDir, pass, startCluster, startPeer } from '../../support.js'

const image = `registry.test/app@sha256:${'0'.repeat(64)}`

/** The only manager leads. A service uses the volume `rows` on h1, and h2 has a snapshot of it. */
async function startSite(t: Test) {
  const { client, managers } = await startCluster(t, { managers: 1 })
  const [h1, h2] = [new FileHost(t), new FileHost(t)]
  const addWorker = async (name: string, host: FileHost) => {
    await startPeer(t, { name, dir: freshDir(t), join: await managers[0]?.peer.invite('worker'), drivers: [host.driver()] })
    await eventually(`${name} is ready`, async () => (await client.nodes.get(name)).state === 'ready')
  }
  await addWorker('h1', h1)
  const mounts = [{ type: 'volume', source: 'rows', target: '/db' }] as const
  await client.services.create({ name: 'db', task: { driver: 'docker', image, command: ['serve'], mounts } }, { wait: true })
  h1.write('rows/table', 'old')
  await addWorker('h2', h2)
  await client.volumes.copy('rows', { to: 'h2', wait: true })
  h1.write('rows/table', 'newer')
  const openSessions = () => [...h1.sessions, ...h2.sessions]
  return {
    volumes: client.volumes,
    h1,
    openSessions,
    sessionsEnd: () => eventually('all sessions have ended', async () => openSessions().length === 0),
    loseEnds(losesEnds: boolean): void {
      for (const host of [h1, h2]) host.losesEnds = losesEnds
    },
    async restartLeader(meanwhile?: () => void): Promise<void> {
      await managers[0]?.stop()
      meanwhile?.()
      await managers[0]?.start()
    },
  }
}

type Site = Awaited<ReturnType<typeof startSite>>

async function beginHungRestore({ volumes, h1 }: Site): Promise<string> {
  h1.isHung = true
  const { id } = await volumes.restore('rows', { force: true })
  await eventually('the restore fetches the snapshot', async () => h1.sessions.has(`${id}-new`))
  return id
}

const endings: Record<string, (site: Site) => Promise<unknown>> = {
  'a finished restore': ({ volumes }) => volumes.restore('rows', { force: true, wait: true }),
  'a finished move': ({ volumes }) => volumes.move('rows', 'h2', { wait: true }),
  'a finished snapshot': ({ volumes }) => volumes.copy('rows', { to: 'h2', wait: true }),
  'a cancelled restore': (site) => beginHungRestore(site).then(() => site.volumes.cancel('rows')),
}

for (const [name, run] of Object.entries(endings))
  t.test(`the next leader ends the sessions of ${name}`, async (t) => {
    const site = await startSite(t)
    site.loseEnds(true)
    await run(site)
    t.not(site.openSessions().length, 0)
    await site.restartLeader(() => site.loseEnds(false))
    await t.resolves(site.sessionsEnd())
  })

t.test('the leader repeats a lost call to end a session', async (t) => {
  const site = await startSite(t)
  site.loseEnds(true)
  await site.volumes.restore('rows', { force: true, wait: true })
  t.not(site.openSessions().length, 0)
  site.loseEnds(false)
  await t.resolves(site.sessionsEnd())
})

t.test('the next leader keeps the sessions of a restore in progress', async (t) => {
  const site = await startSite(t)
  const id = await beginHungRestore(site)
  const ended = t.capture(site.h1.sessions, 'delete', Set.prototype.delete)
  await site.restartLeader()
  await pass(10_000)
  t.notOk(ended.args().some(([session]) => String(session).startsWith(id)))
  site.h1.isHung = false
  await site.sessionsEnd()
  t.equal(site.h1.read('rows/table'), 'old')
})
