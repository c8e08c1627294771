import t from 'tap'
import { knownManagers } from '../../../../lib/control/manager/members/known-managers.js'

t.test('a manager keeps the managers of its join until it has replayed its own record', async (t) => {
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
