/**
 * Tests the leader's time, with which commands are stamped. It follows the wall clock forwards but never goes back, even when the
 * leader changes. `openHarness` opens a store with a manual clock whose commands commit at once, and `found` bootstraps the
 * cluster.
 */
import t from 'tap'
import { rejectedNodes } from '../../../../lib/model/cluster.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { decodeCommand } from '../../../../lib/protocol/store/command-codec.js'
import { found, type Harness, openHarness, put, service } from './harness.js'

const yearMs = 365 * 86_400_000

function setWallClock({ clock }: Harness, wallMs: number): void {
  const offsetMs = wallMs - clock.now()
  clock.wallMs = () => clock.now() + offsetMs
}

/**
 * A leader that wrote one command while its wall clock was a year ahead. The clock has been corrected since. `level` is the
 * feature level, the protocol version that all managers support.
 */
async function afterJump(level = 3): Promise<Harness> {
  const leader = await openHarness()
  setWallClock(leader, yearMs)
  await leader.submit(found, { op: 'cluster.level', level }, ...service('service00001', 'web', 1))
  setWallClock(leader, 0)
  return leader
}

async function nextStamp({ submit, log }: Harness): Promise<number> {
  await submit(put('key'))
  return decodeCommand(log.at(-1) as Uint8Array).atMs
}

t.test(
  'command times advance in whole milliseconds after the wall clock is set back, and follow it when it is later',
  async (t) => {
    const leader = await afterJump()
    for (let step = 1; step <= 4; step++) {
      leader.clock.advance(1.5)
      t.equal(await nextStamp(leader), yearMs + Math.floor(step * 1.5))
    }
    setWallClock(leader, 2 * yearMs)
    t.equal(await nextStamp(leader), 2 * yearMs)
  },
)

for (const source of ['log', 'snapshot']) {
  t.test(`a new leader whose wall clock is behind continues from the time in the ${source}`, async (t) => {
    const old = await afterJump()
    const next = await openHarness({ seed: 2 })
    if (source === 'log') next.store.apply(old.log[0] as Uint8Array, { index: 1 })
    else await next.store.restore(old.store.snapshot(), { index: 1 })
    next.clock.advance(500)
    t.equal(await nextStamp(next), yearMs + 500)
  })
}

t.test('a wall clock error on a follower is forgotten once it is corrected', async (t) => {
  const follower = await openHarness()
  setWallClock(follower, yearMs)
  t.equal(follower.store.time.peek(), yearMs)
  setWallClock(follower, 7)
  t.equal(await nextStamp(follower), 7)
})

for (const level of [2, 3]) {
  t.test(`at level ${level} a former node is refused until its certificate expires by the wall clock`, async (t) => {
    const { store, clock, submit, log } = await afterJump(level)
    // Adds a worker whose certificate expires in 1 s, and deletes it. Returns the nodes that the cluster then refuses.
    const rejectedAfterForgetting = async (id: string): Promise<readonly string[] | undefined> => {
      const create: Op = {
        op: 'node.create',
        id,
        name: id,
        role: 'worker',
        availability: 'active',
        labels: {},
        address: '',
        raftId: undefined,
        isEphemeral: true,
      }
      await submit(create, { op: 'node.certify', id, key: 'key', root: 'root', notAfterMs: clock.wallMs() + 1_000 })
      await submit({ op: 'node.status', id, state: 'down', message: '' }, { op: 'nodes.forget', nodes: [id] })
      const { cluster } = store.view()
      return cluster && rejectedNodes(cluster)
    }
    await rejectedAfterForgetting('node00000001')
    t.same(await rejectedAfterForgetting('node00000002'), ['node00000001', 'node00000002'])
    clock.advance(1_001)
    t.same(await rejectedAfterForgetting('node00000003'), ['node00000003'])
    // Only from level 3 do commands carry the wall-clock time as a separate field.
    t.equal(
      log.some((entry) => decodeCommand(entry).wallMs !== undefined),
      level === 3,
    )
  })
}
