/**
 * Tests which managers a newly joined manager knows while it is still replaying the Raft log. `known(...)` takes the managers
 * that its store has so far; `live` is the manager that it learnt of when it joined.
 */
import t from 'tap'
import { knownManagers } from '../../../../../lib/control/manager/members/known-managers.js'

t.test('a manager keeps the addresses that it got when joining until it has replayed its own record', async (t) => {
  const known = (...ids: string[]) =>
    knownManagers(
      'self',
      ids.map((id) => ({ id, role: 'manager', address: `${id}:1` })),
      [{ node: 'live', address: 'live:1' }],
    ).map(({ node }) => node)
  t.same(known(), ['live'])
  t.same(known('founder'), ['live', 'founder'])
  t.same(known('founder', 'live'), ['founder', 'live'])
  t.same(known('later', 'self'), ['later', 'self'])
})
