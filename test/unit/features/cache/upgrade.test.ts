/**
 * Tests cache calls during an upgrade, when they reach a peer whose release has no cache. The client then reads the cluster's
 * feature level (the features that all managers support) from a follower's status. Below level 8 nothing is cached, so reads miss
 * and a delete returns false. From level 8 the leader may hold entries, so the delete must fail. A delete trusts the status only
 * once the follower's `appliedIndex` has reached the leader's version.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import { setImmediate } from '../../../../lib/base/timers.js'
import { cacheOver } from '../../../../lib/features/cache/cache.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'

const clock = new ManualClock()

/** The leader is at version 10. A follower gives these statuses in turn, and repeats the last. */
function cacheWith(...statuses: object[]) {
  const call = async (method: string) => {
    if (method === 'kv.list') return { items: [], version: 10 }
    if (method === 'status') return statuses.length > 1 ? statuses.shift() : statuses[0]
    throw new SkeinError('ERR_SKEIN_UNKNOWN_METHOD', 'unknown', { method })
  }
  return cacheOver({ caller: { call } as unknown as ControlCaller, clock, logger: silentLogger }, 'c', {})
}

/** Advances the clock until the call settles, and returns its value or its error code. */
async function outcomeOf(call: Promise<unknown>): Promise<unknown> {
  const outcomes: unknown[] = []
  void call.catch(({ code }) => code).then((outcome) => outcomes.push(outcome))
  while (outcomes.length === 0) {
    await setImmediate()
    clock.advance(10)
  }
  return outcomes[0]
}

const behind = { level: 7, appliedIndex: 9, stale: false }

t.test('a delete does not trust the level of a follower that is behind', async (t) => {
  t.equal(await outcomeOf(cacheWith(behind, { level: 8, appliedIndex: 10 }).delete('k')), 'ERR_SKEIN_UNKNOWN_METHOD')
  t.equal(await outcomeOf(cacheWith(behind, { level: 7, appliedIndex: 10 }).delete('k')), false)
  t.equal(await outcomeOf(cacheWith(behind).delete('k')), 'ERR_SKEIN_OUTCOME_UNKNOWN')
})

t.test('reads miss during an election among older managers', async (t) => {
  const cache = cacheWith({ ...behind, stale: true })
  t.equal(await outcomeOf(cache.get('k')), undefined)
  t.equal(await outcomeOf(cache.getOrSet('k', () => 1)), 1)
})
