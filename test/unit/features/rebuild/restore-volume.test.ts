/**
 * Tests the errors of `findVolume`, which looks up a volume by namespace and name in the manifest of an off-site backup.
 * `skipped` volumes were excluded on purpose, and `missing` ones could not be read.
 */
import t from 'tap'
import { findVolume } from '../../../../lib/features/rebuild/restore-volume.js'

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
