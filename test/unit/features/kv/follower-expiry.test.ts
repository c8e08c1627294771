import t from 'tap'
import { askLeader } from '../../../../lib/control/manager/api/follower-reads.js'
import { kvHandlers } from '../../../../lib/features/kv/handlers.js'

const nowMs = 100_000

/** Columns: when the key expires, whether the follower has seen its leader's clock, and who answers. */
const cases = [
  [undefined, false, 'follower'],
  [nowMs + 1, true, 'follower'],
  [nowMs + 3_600_000, false, 'leader'],
  [nowMs, true, 'leader'],
  [nowMs - 5_000, true, 'leader'],
] as const

t.test('a follower leaves a key to the leader if it may have expired', async (t) => {
  for (const [expiresAtMs, knowsLeaderTime, expected] of cases) {
    const stored = { key: 'k', value: Buffer.from('v'), version: 1, expiresAtMs }
    const store = { view: () => ({ key: () => stored }), time: { peek: () => nowMs, onWallClock: Number } }
    const handlers = kvHandlers(store as never)
    const context = { namespace: 'default', onFollower: { knowsLeaderTime } } as never
    for (const read of [handlers['kv.get']({ key: 'k', stale: false }, context), handlers['kv.read']({ key: 'k' }, context)]) {
      const answeredBy = await read.then(
        (entry) => entry?.value && 'follower',
        (error) => error === askLeader && 'leader',
      )
      t.equal(answeredBy, expected, `${expiresAtMs}, ${knowsLeaderTime}`)
    }
  }
})
