/** Tests the syntax of durations, which all flags share. */
import t from 'tap'
import { duration, parseInstant, timeout } from '../../../../lib/frontends/cli/flags.js'

t.test('durations, timeouts and times ago accept the same units', async (t) => {
  const cases = {
    '7d': 604_800_000,
    '1d12h': 129_600_000,
    '1d0': 86_400_000,
    '000000001d': 86_400_000,
    '1m30s': 90_000,
    '.5s': 500,
    '1us': 1,
  }
  // `parseInstant` takes the current time, so a duration of `ms` ago is time 0.
  for (const [text, ms] of Object.entries(cases))
    t.strictSame([duration(text), timeout(text), parseInstant(text, ms)], [ms, ms, new Date(0)], text)
})

t.test('zero is a duration, but not a timeout', async (t) => {
  for (const text of ['0', '0s', '0d']) {
    t.equal(duration(text), 0)
    t.throws(() => timeout(text), /above 0/)
  }
})

t.test('an invalid duration is rejected', async (t) => {
  for (const text of ['', '7', 'd', '-1d', '1.5d', '1h1d', '1d1d', '1d5', '999999999d'])
    t.throws(() => duration(text), /Expected a duration/, text)
})
