/** Tests `DirGuard`, which detects that a running peer's data directory has been removed, moved or replaced. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { DirGuard } from '../../../../lib/peer/directory/dir-guard.js'

t.test('the guard detects a removed, moved or replaced directory and ignores normal use', async (t) => {
  for (const [name, action, message] of [
    ['used', (dir: string) => writeFileSync(join(dir, 'more'), 'x'), undefined],
    ['removed', (dir: string) => rmSync(dir, { recursive: true }), /was removed/],
    ['moved', (dir: string) => renameSync(dir, `${dir}-away`), /was removed/],
    [
      'replaced',
      (dir: string) => {
        rmSync(dir, { recursive: true })
        mkdirSync(dir)
      },
      /was replaced/,
    ],
  ] as const) {
    const dir = join(t.testdir(), name)
    mkdirSync(dir)
    const guard = (await DirGuard.open(dir)) as DirGuard
    action(dir)
    if (message === undefined) await guard.check()
    else await t.rejects(guard.check(), { code: 'ERR_SKEIN_DIR_UNUSABLE', message }, name)
    await guard.close()
  }
})

t.test('the guard reports a loss once and leaves no timer', async (t) => {
  const clock = new ManualClock()
  const dir = join(t.testdir(), 'gone')
  mkdirSync(dir)
  const guard = (await DirGuard.open(dir)) as DirGuard
  const reported: unknown[] = []
  guard.watch(clock, (error) => reported.push(error))
  const check = async (): Promise<void> => {
    clock.advance(2_000)
    // This check starts after the guard's own, so it also finishes after it.
    for (let attempt = 0; attempt < 5; attempt++) await guard.check().catch(() => undefined)
  }
  renameSync(dir, `${dir}-away`)
  await check()
  renameSync(`${dir}-away`, dir)
  await check()
  rmSync(dir, { recursive: true })
  await check()
  t.same(reported, [], 'a single failed check is not reported')
  while (reported.length === 0) await check()
  t.match(reported, [{ code: 'ERR_SKEIN_DIR_UNUSABLE' }])
  t.equal(clock.pending, 0)
  await guard.close()
})
