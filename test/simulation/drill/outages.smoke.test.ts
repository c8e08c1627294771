/**
 * Tests `Outages`, with which the drill (the chaos test) stops its image registry. `during` keeps the server down while a
 * callback runs, and `between` runs a callback, such as an image push, while it is up.
 */
import { setImmediate as tick } from 'node:timers/promises'
import t from 'tap'
import { Outages } from './site/outages.js'

t.test('a push and two outages never overlap a stop or a start, whenever each begins', async (t) => {
  const after = async (ticks: number) => {
    for (let left = ticks; left > 0; left--) await tick()
  }
  const faults: string[] = []
  for (let pushAt = 0; pushAt < 12; pushAt++)
    for (let secondAt = 0; secondAt < 12; secondAt++) {
      let state = 'up'
      const change = (from: string, to: string) => async () => {
        if (state !== from) faults.push(`${pushAt} ${secondAt}: ${state}, not ${from}`)
        state = 'busy'
        await after(2)
        state = to
      }
      const outages = new Outages({ start: change('down', 'up'), stop: change('up', 'down') })
      const away = () => outages.during(tick)
      const push = () => outages.between(change('up', 'up'))
      await Promise.all([after(pushAt).then(push), after(1).then(away), after(secondAt).then(away)])
      await push()
    }
  t.same(faults, [])
})
