/**
 * Tests the errors of `findVolume`, which looks up a volume by namespace and name in the manifest of an off-site backup.
 * `skipped` volumes were excluded on purpose, and `missing` ones could not be read.
 */
import t from 'tap'
import { destinationOf, findVolume } from '../../../../lib/features/rebuild/find-volume.js'

t.test('a restore says why the backup lacks a volume', async (t) => {
  const manifest = {
    run: 'r',
    volumes: [],
    skipped: ['cache'],
    missing: [{ binding: 'db', name: 'db', why: 'its node is down' }],
  }
  t.throws(() => findVolume(manifest, 'default', 'cache'), /it had the backup mode skip/)
  t.throws(() => findVolume(manifest, 'default', 'db'), /its node is down/)
  t.throws(() => findVolume(manifest, 'team', 'cache'), /it has none/)
})

t.test('a directory that several replicas share needs no slot, unless each has its own data', async (t) => {
  const [web, worker] = ['web', 'worker'].map((each) => `/srv/uploads@${each}.1`) as [string, string]
  const find = (heldBy?: string) => {
    const volumes = [
      { binding: worker, name: worker, heldBy },
      { binding: web, name: web },
    ] as never
    return findVolume({ run: 'r', volumes, missing: [] }, 'default', '/srv/uploads').map(({ name }) => name)
  }
  t.strictSame(find(web), [web, web])
  t.throws(() => find(), /for several slots/)
})

t.test("an image's VOLUME is restored by the name that the backup lists, into its replica's present volume", async (t) => {
  const name = '/skein-image/data@db.1'
  const volumes = [{ binding: '/skein-image/data//skein-task-1234@db.1', name }] as never
  const [volume] = findVolume({ run: 'r', volumes, missing: [] }, 'default', name)
  t.equal(destinationOf(volume), name)
})
