/**
 * Tests `MemberFile`, which saves the failure detector's member list so that a restarted peer can find the others. Its writes are
 * rate-limited, never overlap, and are retried after a failure.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { NodeId } from '../../../../lib/base/ids.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import { decode } from '../../../../lib/base/wire/codec.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { type MemberSnapshot, readSnapshot, type SavedMember } from '../../../../lib/overlay/swim/index.js'
import { loadSavedMembers, MemberFile } from '../../../../lib/peer/membership/member-file.js'

const flush = async (): Promise<void> => {
  for (let tick = 0; tick < 5; tick++) await new Promise((resolve) => setImmediate(resolve))
}

/** A list of `number` members. Their shared epoch counts the changes. */
function setUp(number = 3) {
  const clock = new ManualClock()
  const group = { epoch: 0, snapshots: 0 }
  const snapshot = (): MemberSnapshot => {
    group.snapshots++
    const { epoch } = group
    const profile = { address: 'a:1', lanes: 'both', meta: new Uint8Array(), profileVersion: 1 } as const
    const member = (at: number): SavedMember => ({
      id: String(at).padStart(12, '0') as NodeId,
      epoch,
      incarnation: 0,
      state: 'alive',
      ...profile,
    })
    return { members: Array.from({ length: number }, (_none, at) => member(at)) }
  }
  /** Each write's epoch, and a handle to finish the write. */
  const writes: { readonly epoch: number | undefined; readonly end: PromiseWithResolvers<void> }[] = []
  const warnings: string[] = []
  const logger = { ...silentLogger, warn: (_about: object, message: string) => warnings.push(message) }
  const file = new MemberFile('members', {
    clock,
    logger,
    snapshot,
    write: async (_file, bytes) => {
      const end = Promise.withResolvers<void>()
      writes.push({ epoch: readSnapshot(decode(bytes, 64 * 1024 * 1024)).members[0]?.epoch, end })
      await end.promise
    },
  })
  /** Makes periodic changes. Each write takes the given time, or hangs. */
  const keepChanging = async (ms: number, { everyMs, writeMs }: { everyMs: number; writeMs: number }): Promise<void> => {
    for (let passed = 0; passed < ms; passed += everyMs) {
      group.epoch++
      file.changed()
      const begun = writes.length
      clock.advance(everyMs)
      await flush()
      if (writes.length > begun && Number.isFinite(writeMs)) clock.after(writeMs, () => writes.at(-1)?.end.resolve())
    }
  }
  return { clock, group, file, writes, warnings, live: keepChanging }
}

t.test('no writes queue behind a hung disk, and the next write has the latest state', async (t) => {
  const { clock, group, file, writes, live } = setUp()
  await live(600_000, { everyMs: 1_000, writeMs: Number.POSITIVE_INFINITY })
  t.same([writes.length, group.snapshots, clock.pending], [1, 1, 0])
  writes[0]?.end.resolve()
  await flush()
  clock.advance(10_000)
  await flush()
  t.same([writes.length, writes[1]?.epoch], [2, group.epoch])
  writes[1]?.end.resolve()
  await flush()
  clock.advance(600_000)
  t.equal(writes.length, 2, 'and nothing more, as nothing has changed')
  const stopped = file.stop()
  await flush()
  writes[2]?.end.resolve()
  await stopped
})

t.test('a change is saved within a second; under constant change, larger groups are saved less often', async (t) => {
  const first = setUp()
  await first.live(1_000, { everyMs: 500, writeMs: 10 })
  t.equal(first.writes.length, 1)
  const counts: number[] = []
  for (const members of [3, 1_000, 10_000]) {
    const { writes, live } = setUp(members)
    await live(120_000, { everyMs: 500, writeMs: 10 })
    counts.push(writes.length)
  }
  const [small, middle, large] = counts as [number, number, number]
  t.ok(small <= 24 && small > 15, `${small} writes of 3 members in two minutes`)
  t.ok(middle < small && large < middle && large <= 9 && large > 4, counts.join())
})

t.test('suspect and degraded events cause no write, but other membership events do', async (t) => {
  const { clock, file, writes } = setUp()
  for (const type of ['suspect', 'degraded'] as const) file.onEvent(type)
  t.equal(clock.pending, 0)
  for (const type of ['joined', 'alive', 'failed', 'left', 'updated'] as const) {
    const before = writes.length
    file.onEvent(type)
    clock.advance(10_000)
    await flush()
    t.equal(writes.length, before + 1, type)
    writes.at(-1)?.end.resolve()
    await flush()
  }
})

t.test('stop saves the current state once, after the pending write', async (t) => {
  const { clock, group, file, writes, live } = setUp()
  await live(2_000, { everyMs: 1_000, writeMs: Number.POSITIVE_INFINITY })
  t.equal(writes.length, 1)
  group.epoch = 77
  const stopped = file.stop()
  group.epoch = 78
  file.changed()
  await flush()
  t.equal(writes.length, 1, 'one at a time')
  writes[0]?.end.resolve()
  await flush()
  t.equal(writes[1]?.epoch, 77)
  writes[1]?.end.resolve()
  await Promise.all([stopped, file.stop()])
  t.same([writes.length, clock.pending], [2, 0])
})

t.test('a failed write is logged once and retried until it succeeds', async (t) => {
  const { clock, file, writes, warnings } = setUp()
  file.changed()
  for (let time = 0; time < 4; time++) {
    clock.advance(10_000)
    await flush()
    if (time < 3) writes.at(-1)?.end.reject(new Error('ENOSPC'))
    else writes.at(-1)?.end.resolve()
    await flush()
  }
  t.equal(writes.length, 4)
  t.same(warnings, ['the member list could not be saved'])
  clock.advance(60_000)
  t.equal(writes.length, 4)
})

t.test('saved members are read back', async (t) => {
  const path = join(t.testdir(), 'members')
  t.equal(await loadSavedMembers(path, silentLogger), undefined)
  const members = [{ id: 'member000001' as NodeId, epoch: 1, incarnation: 2, state: 'dead', address: 'a:1' } as const]
  const snapshot = {
    members: members.map((each) => ({ ...each, lanes: 'both' as const, meta: Uint8Array.of(7), profileVersion: 3 })),
  }
  await new MemberFile(path, { clock: new ManualClock(), logger: silentLogger, snapshot: () => snapshot }).stop()
  t.match(await loadSavedMembers(path, silentLogger), snapshot)
  t.notOk(existsSync(`${path}.tmp`))
})
