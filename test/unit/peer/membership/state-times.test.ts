/**
 * Tests `StateTimes`, which remembers since when each cluster member has been in its current state. Its constructor takes a
 * function that tells whether a member is still known.
 */
import t from 'tap'
import { StateTimes } from '../../../../lib/peer/membership/state-times.js'

t.test('a state is timed from its first observation, and a change restarts the time', async (t) => {
  const times = new StateTimes<string>(() => true)
  t.equal(times.sinceMs('a', 'alive', 10), 10)
  t.equal(times.sinceMs('a', 'alive', 20), 10)
  t.equal(times.sinceMs('a', 'failed', 30), 30)
  t.equal(times.sinceMs('a', 'alive', 40), 40)
  times.forget('a')
  t.equal(times.sinceMs('a', 'alive', 50), 50)
})

t.test('under churn, the entries stay proportional to the current members', async (t) => {
  const known: string[] = []
  const times = new StateTimes<string>((id) => known.includes(id))
  for (let come = 0; come < 5_000; come++) {
    known.push(`node${come}`)
    if (known.length > 100) known.shift()
    times.sinceMs(`node${come}`, 'alive', come)
    if (times.size > 201) t.fail(`${times.size} remembered`)
  }
  for (const id of known) t.equal(times.sinceMs(id, 'alive', 9_999), Number(id.slice(4)), 'live members keep their time')
})
