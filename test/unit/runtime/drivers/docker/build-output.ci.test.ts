/**
 * Tests how the output of an image build is buffered. `LineJoiner` reassembles lines from chunks, and `BuildLog` keeps the newest
 * lines for reading in pages.
 */
import t from 'tap'
import { BuildLog, LineJoiner } from '../../../../../lib/runtime/drivers/docker/build/output.js'

t.test('a burst of lines is read whole, wherever its chunks were cut', async (t) => {
  const printed = Array.from({ length: 5_000 }, (_, at) => `file${at}.ts: error`)
  const [text, joiner, log, read] = [printed.join('\n'), new LineJoiner(), new BuildLog(), [] as string[]]
  for (let at = 0; at < text.length; at += 4_096) log.add(joiner.add(text.slice(at, at + 4_096)).join('\n'))
  log.add(joiner.flush().join('\n'))
  for (let page = log.page(0); page.lines.length > 0; page = log.page(page.next)) read.push(...page.lines)
  t.equal(read.join('\n'), text)
})

t.test('beyond its size the log drops the oldest lines, and a page shows how many', async (t) => {
  const log = new BuildLog()
  for (let at = 0; at < 5_000; at++) log.add(`${at} `.padEnd(2_000, 'x'))
  // `next` is the number of the line after this page, so `next - lines.length` lines were dropped.
  const { lines, next } = log.page(0)
  t.ok(next > lines.length)
  t.equal(Number.parseInt(lines[0] ?? '', 10), next - lines.length)
})
