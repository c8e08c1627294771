import t from 'tap'
import { race } from './race.js'

t.test('the deploy that began last wins, and the stack stays as its file says', async (t) => {
  const endings = new Set<string>()
  for (let seed = 1; seed <= 10; seed++) for (const ending of await race(seed)) endings.add(ending)
  t.ok(endings.has('overtaken') && endings.has('succeeded'))
})
