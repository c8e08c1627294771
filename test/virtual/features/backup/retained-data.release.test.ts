/**
 * A table of backup modes against the ways in which a service can end. In each case, retention keeps only one newest backup, and
 * the data that the first backup saved must still be restorable. If the newest backup lacks the data, its restore must say so.
 *
 * The two commands dump a database outside the cluster, so their volume is empty, or holds only a stray file.
 */

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { type Cluster, isSkeinError } from '../../../../lib/index.js'
import { FileHost } from '../../file-hosts.js'
import { eventually, freshDir, pass, startCluster, startPeer } from '../../support.js'

t.setTimeout(240_000)

const modes = {
  pause: 'pause',
  live: 'live',
  'a dump file': { command: ['cat', '/external/rows'], file: 'rows' },
  'a dump archive': { command: ['tar', '/external'] },
}
const endings: Record<string, (cluster: Cluster) => Promise<unknown>> = {
  stop: (cluster) => cluster.services.stop('shop_db'),
  'a scale to 0': (cluster) => cluster.services.scale('shop_db', 0),
  'compose down': (cluster) => cluster.stacks.remove('shop', { keepHistory: true }),
  'the removal of the stack': (cluster) => cluster.stacks.remove('shop'),
  'the removal of the service': (cluster) => cluster.services.remove('shop_db'),
}

/** A backup need not have every volume. */
function ignoreMissing(error: unknown): void {
  if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
}

/**
 * Deploys a service with the mode, and takes the first backup.
 * @param hasProject Uses Compose mode, and adds a project file and a volume for the dumps of `shop_db`.
 */
async function setUp(t: Test, mode: unknown, { hasProject = false } = {}) {
  const { client } = await startCluster(t, { managers: 1 })
  const [host, dir] = [new FileHost(t), freshDir(t)]
  const [file, projectFile] = [join(dir, 'compose.yaml'), join(dir, 'db.conf')]
  host.isCaller = hasProject
  host.write(projectFile, 'settings')
  await startPeer(t, { name: 'h1', dir: freshDir(t), join: await client.invite('worker'), drivers: [host.driver()] })
  await eventually('h1 is ready', async () => (await client.nodes.get('h1')).state === 'ready')
  const deploy = (db: unknown) => {
    const service = {
      image: `registry.test/app@sha256:${'0'.repeat(64)}`,
      command: 'serve',
      volumes: ['db:/db', ...(hasProject ? ['dumps:/dumps', './db.conf:/db.conf:ro'] : [])],
      deploy: { update_config: { monitor: '1s' } },
      'x-skein-backup': { volumes: { db, ...(hasProject && { dumps: { command: ['cat', 'shop_db/rows'], file: 'rows' } }) } },
    }
    const project = hasProject && { 'x-skein-mode': 'compose', volumes: { db: {}, dumps: {} } }
    writeFileSync(file, JSON.stringify({ services: { db: service }, volumes: { db: {} }, ...project }))
    return client.stacks.deploy({ name: 'shop', file })
  }
  await deploy(mode)
  host.write(typeof mode === 'string' ? 'shop_db/rows' : '/external/rows', 'order')
  host.write('shop_db/stray', 'file')
  const target = { url: pathToFileURL(freshDir(t)).href, passphrase: 'correct horse' }
  const first = await client.backups.run(target)
  const names = async () => (await client.backups.list()).map(({ name }) => name)
  /** Lets the schedule take `count` backups, complete or not. Resolves with the names of all that remain. */
  const backUp = async (count: number, cron: string, prune: boolean) => {
    await client.backups.schedule({ ...target, cron, prune, keep: { last: 1, daily: 0, weekly: 0 } })
    const seen = new Set(await names())
    for (const wanted = seen.size + count; seen.size < wanted;) {
      const { size } = seen
      await eventually('the next backup has begun', async () => {
        await pass(5_000)
        for (const name of await names()) seen.add(name)
        return seen.size > size
      })
    }
    return await names()
  }
  const retain = () => backUp(3, '*/20 * * * * *', true)
  return { client, host, projectFile, target, first, deploy, backUp, retain }
}

for (const [modeName, mode] of Object.entries(modes))
  for (const [endingName, end] of Object.entries(endings))
    t.test(`data that was saved by ${modeName} can be restored after ${endingName}`, async (t) => {
      const { client, host, target, first, retain } = await setUp(t, mode)
      await end(client)
      const kept = await retain()
      await client.backups.unschedule()
      rmSync(host.at('shop_db/rows'), { force: true })
      const warnings: string[] = []
      const o = { force: true, wait: true, onWarning: (text: string) => void warnings.push(text) }
      await client.rebuild.restoreVolume('shop_db', target, o)
      if (host.read('shop_db/rows') === undefined) {
        t.ok(kept.includes(first.name), 'the last backup with the data is kept')
        t.match(warnings.join(), first.name, 'the restore names it')
        await client.rebuild.restoreVolume('shop_db', { ...target, run: first.name }, o)
      }
      t.equal(host.read('shop_db/rows'), 'order')
    })

for (const [endingName, end] of Object.entries(endings))
  t.test(`a skipped volume with a dump, and a project file, can be restored after ${endingName}`, async (t) => {
    const { client, host, projectFile, target, deploy, retain } = await setUp(t, 'skip', { hasProject: true })
    await end(client)
    const kept = await retain()
    await client.backups.unschedule()
    await deploy('skip')
    /** Deletes the file, and returns what the first backup that has it restores there. */
    const restored = async (volume: string, path: string) => {
      rmSync(host.at(path), { force: true })
      for (const run of kept) {
        await client.rebuild.restoreVolume(volume, { ...target, run }, { force: true, wait: true }).catch(ignoreMissing)
        if (host.read(path) !== undefined) break
      }
      return host.read(path)
    }
    t.equal((await restored('shop_dumps', 'shop_dumps/rows')) ?? (await restored('shop_db', 'shop_db/rows')), 'order')
    t.equal(await restored(projectFile, projectFile), 'settings')
  })

t.test('the last dump outlasts more backups than the cluster records', async (t) => {
  const { client, first, backUp, retain } = await setUp(t, modes['a dump file'])
  await client.stacks.remove('shop')
  await backUp(33, '* * * * * *', false)
  t.ok((await retain()).includes(first.name))
})

t.test('the last dump expires once its service uses another mode, or its volume is removed', async (t) => {
  const changed = await setUp(t, modes['a dump file'])
  await changed.deploy('pause')
  t.notOk((await changed.retain()).includes(changed.first.name))
  await changed.client.backups.unschedule()

  const { client, first, retain } = await setUp(t, modes['a dump file'])
  await client.stacks.remove('shop')
  await client.volumes.remove('shop_db')
  t.notOk((await retain()).includes(first.name))
})
