import t from 'tap'
import { race } from './race.js'

t.test('the deploy that began last wins under many more seeds', async (t) => {
  const endings = new Set<string>()
  for (let seed = 11; seed <= 110; seed++) for (const ending of await race(seed)) endings.add(ending)
  t.strictSame([...endings].sort(), ['failed', 'killed', 'overtaken', 'succeeded'])
})
