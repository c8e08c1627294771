/** Tests the test runner's progress line, in a log and on a terminal. */
import t from 'tap'

const { Progress } = await import(new URL('../../../../scripts/test/progress.mjs', import.meta.url).href)

/** What is written first while one job of two has ended and the other runs. */
async function outputOf(out: object): Promise<string> {
  const written = Promise.withResolvers<string>()
  // Writes to a fake stream with the properties in `out`. Unless it is a terminal, it gets a line every 1 ms.
  const progress = new Progress({ ...out, write: written.resolve }, 1)
  progress.files = { done: new Set(['a', 'b']), total: 5 }
  await progress.during('first', async () => ({ passed: 3, failed: 1 }))
  await progress.during('second', () => written.promise)
  progress.end()
  return await written.promise
}

t.test('a log gets whole plain lines while a file runs', async (t) => {
  t.match(await outputOf({}), /^\[\d+:\d\d\] 2\/5 files \(ok 3, not ok 1\); running second\n$/)
})

t.test('a terminal gets one line that fits, and that the next one replaces', async (t) => {
  process.env.TERM = 'xterm'
  t.equal((await outputOf({ isTTY: true, columns: 17 })).replace(/:\d\d/, ':00'), '\r\x1b[K[0:00] 2/5 files')
})
