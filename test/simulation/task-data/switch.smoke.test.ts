/**
 * Tests a service that switches from its image's VOLUME to a mount at the same path. skein must raise an alert (a "problem") only
 * if the data was not copied over.
 *
 * `runScenario` starts three simulated hosts with a service `db` that has data in that VOLUME: database files for the kind
 * `database`, and a plain file for `image`. It does not perform the `operation`. skein lists the VOLUME as
 * `/skein-image/data@db.1`, and keeps it as a "retired" volume after the switch.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import type { Mount } from '../../../lib/model/data/mount.js'
import type { Scene } from './operations.js'
import { runScenario } from './run-scenario.js'

const named: Mount = { type: 'volume', source: 'rows', target: '/data' }

/** Stops `db`, runs `copy`, and starts `db` with the mount. Resolves with the titles of the alerts afterwards. */
async function switchTo({ site, cluster }: Scene, mount: Mount, copy: () => Promise<unknown>): Promise<readonly string[]> {
  await cluster.services.scale('db', 0, { wait: true })
  await copy()
  await cluster.services.update('db', (spec) => ({ ...spec, task: { ...spec.task, mounts: [mount] } }))
  await site.sleep(3_000)
  await cluster.services.scale('db', 1, { wait: true })
  await site.sleep(30_000)
  return (await cluster.problems()).items.map(({ title }) => title)
}

for (const kind of ['database', 'image'] as const)
  t.test(`no problem advises a restore over the imported data of the kind ${kind}`, async (t) => {
    await runScenario({ kind, operation: 'remount', variant: 'plain' }, async (scene) => {
      const { volumes } = scene.cluster
      const copy = () => volumes.import('rows', volumes.export('/skein-image/data@db.1'), { to: 'h1' })
      t.strictSame(await switchTo(scene, named, copy), [])
      t.equal((await volumes.copies({ retired: true })).items.length, 1, 'the old volume stays')
    })
  })

t.test('no problem advises a restore over a directory to which a database was copied by hand', async (t) => {
  await runScenario({ kind: 'database', operation: 'remount', variant: 'plain' }, async (scene) => {
    const { data } = scene.host.engine
    const copy = async () => data.set('/srv/rows', { ...(data.get(scene.container.source ?? '') ?? assert.fail('no volume')) })
    t.strictSame(await switchTo(scene, { type: 'bind', source: '/srv/rows', target: '/data', createSource: true }, copy), [])
  })
})

t.test('data that was not copied is a problem', async (t) => {
  await runScenario({ kind: 'image', operation: 'remount', variant: 'plain' }, async (scene) => {
    t.match(await switchTo(scene, named, async () => undefined), [/db has started without the data/])
  })
})
