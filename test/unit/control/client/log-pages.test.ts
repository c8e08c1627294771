import t from 'tap'
import { logPage } from '../../../../lib/control/client/log-pages.js'
import type { LogLine, LogRequest } from '../../../../lib/protocol/contract/insight/logs.js'

const lineOf = (task: string, atMs: number, text: string): LogLine => ({
  task,
  node: 'n',
  stream: 'stdout',
  at: new Date(atMs),
  text,
})

/** Pages through the lines. The tasks of one millisecond change places between reads, as the responses of nodes do. */
async function pages(lines: readonly LogLine[], head: number): Promise<string[]> {
  let [sign, after, found] = [1, undefined as string | undefined, [] as string[]]
  async function* read({ sinceMs = 0, head }: LogRequest): AsyncGenerator<LogLine> {
    sign = -sign
    const sorted = lines.toSorted(
      (a, b) => a.at.getTime() - b.at.getTime() || sign * (Number(a.task > b.task) - Number(a.task < b.task)),
    )
    yield* sorted.filter(({ at }) => at.getTime() >= sinceMs).slice(0, head && Math.min(head, 10_000))
  }
  for (let before = -1; before < found.length;) {
    before = found.length
    for await (const line of logPage(read, { follow: false, head }, after)) {
      found.push(line.text)
      after = line.cursor
    }
  }
  return found.sort()
}

t.test('pages lose and repeat no line within a millisecond', async (t) => {
  const few = Array.from({ length: 40 }, (_, n) => lineOf(`s.${n % 3}.1`, Math.floor(n / 11), `${n}`))
  for (const head of [1, 4, 11, 50]) t.same(await pages(few, head), few.map(({ text }) => text).sort())
  const many = Array.from({ length: 12_000 }, (_, n) => lineOf('s.1.1', 5, `${n}`))
  t.equal(new Set(await pages(many, 6_000)).size, 12_000, 'also with more lines than a search returns')
})

t.test('after needs a cursor and head', async (t) => {
  const read = () => t.fail('read') as never
  t.throws(() => logPage(read, { follow: false, head: 1 }, '12'), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.throws(() => logPage(read, { follow: false }, '12,s.1.1:1'), { message: /needs head/ })
})
