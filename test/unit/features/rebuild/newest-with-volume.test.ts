/**
 * Tests which off-site backup ("run") is chosen to restore the single volume `db`. `write` stores a backup in an in-memory
 * target. A volume that `fails` makes that backup incomplete. An incomplete backup is preferred to the newest complete one if it
 * is newer, has the volume, is undamaged, and comes from this cluster or from the complete backup's cluster.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { openNewestWith } from '../../../../lib/features/rebuild/newest-with-volume.js'
import { key, memoryTarget, write } from '../backup/off-site/support.js'

const [own, other] = ['aaaaaaaaaaaa', 'bbbbbbbbbbbb']
const bytes = Buffer.from('data')
const fails = () => {
  throw new SkeinError('ERR_SKEIN_PRECONDITION', 'its node is down', { what: 'transfer', reason: 'transfer-refused' })
}
const backups = {
  complete: { volumes: { db: bytes, logs: bytes } },
  withDb: { volumes: { db: bytes, logs: fails } },
  withoutDb: { volumes: { db: fails, logs: bytes } },
  damaged: { volumes: { db: bytes, logs: fails } },
  foreign: { volumes: { db: bytes, logs: fails }, cluster: other },
  foreignComplete: { volumes: { db: bytes }, cluster: other },
}

t.test('one volume is restored from the newest backup that holds it', async (t) => {
  const cases: readonly (readonly [oldestFirst: readonly (keyof typeof backups)[], chosen?: number])[] = [
    [['complete', 'withDb'], 1],
    [['complete', 'withDb', 'withDb', 'withoutDb'], 2],
    [['complete', 'withoutDb'], 0],
    [['withDb', 'complete'], 1],
    [['withDb'], 0],
    [['withoutDb']],
    [['complete', 'damaged'], 0],
    [['complete', 'foreign'], 0],
    [['foreignComplete', 'foreign'], 1],
    [['foreignComplete', 'withDb'], 1],
  ]
  for (const [kinds, chosen] of cases) {
    const [target, names] = [memoryTarget(), [] as string[]]
    for (const kind of kinds) {
      names.push((await write(target, backups[kind])).manifest.run)
      if (kind === 'damaged') target.objects.set(`runs/${names.at(-1)}/damaged`, Buffer.alloc(0))
    }
    const open = (run?: string) =>
      openNewestWith(
        target,
        { key, run },
        { cluster: own, holdsVolume: ({ volumes }) => volumes.some(({ name }) => name === 'db') },
      )
    t.equal((await open(names[0])).name, names[0])
    if (chosen === undefined) await t.rejects(open(), { code: 'ERR_SKEIN_NOT_FOUND' })
    else {
      const { name, passedOver } = await open()
      t.same([name, ...passedOver.map((each) => each.name)], names.slice(chosen), kinds.join())
    }
  }
})
