/** Tests the fault-injecting disks that the chaos tests use, rather than skein itself. `loseUnsynced` simulates a power cut. */
import { execFileSync } from 'node:child_process'
import t from 'tap'
import { Disks, diskSkipReason } from '../../cluster/chaos/disk.js'

const skip = diskSkipReason() ?? false

t.test('a power cut keeps what was synced and loses what was not; a full disk takes nothing more', { skip }, async (t) => {
  const root = t.testdir()
  const disks = await Disks.open(root)
  t.teardown(() => disks.close())
  const disk = await disks.add('one')
  const sh = (script: string): string => {
    const [file, args] = disks.command('sh', ['-c', `cd ${root}/one && ${script}`])
    return execFileSync(file, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim()
  }
  sh('echo kept >synced && sync synced && sync . && echo lost >>synced && echo lost >unsynced')
  t.equal(sh('cat synced unsynced | tr "\\n" " "'), 'kept lost lost')
  await disk.loseUnsynced()
  t.equal(sh('cat synced; cat unsynced || true'), 'kept')

  // Fills the disk with a file named `filling`, which `free` deletes.
  await disk.fill(50_000)
  t.throws(() => sh('head -c 2000000 /dev/zero >more && sync more'), 'no room')
  sh('sync filling .')
  await disk.free()
  await disk.loseUnsynced()
  t.notMatch(sh('ls'), 'filling', 'a power cut does not fill the disk again')
  sh('head -c 2000000 /dev/zero >more && sync more')
  await disk.format()
  t.equal(sh('ls -A'), 'lost+found', 'a new disk')
})
