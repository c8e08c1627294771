/**
 * Tests the dashboard's log viewer: paging, following, grouping stack traces, stripping control codes and parsing JSON lines.
 * Also tests how the dashboard shows a service spec.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { specChanges, specRows } from '../../../../lib/features/web/dashboard/detail-rows.js'
import { logRows } from '../../../../lib/features/web/dashboard/log-rows.js'
import { lastLinesOf, trimLogWindow, withNewRows } from '../../../../lib/features/web/dashboard/log-view.js'
import type { LogBatch, LogRow } from '../../../../lib/features/web/dashboard/protocol.js'
import { entriesOf } from '../../../../lib/model/tasks/log-excerpt.js'
import { jsonLine, plainText } from '../../../../lib/model/tasks/log-text.js'
import { LineMatcher, searchResultBuffer } from '../../../../lib/protocol/contract/insight/log-search.js'
import type { LogLine, LogRequest, LogSearchOptions } from '../../../../lib/protocol/contract/insight/logs.js'

const seeded = { numRuns: 100, seed: 1 }
const rowOf = (text: string, atMs = 1, task = 'a'): LogRow => ({ atMs, task, node: 'm1', stream: 'stdout', text })
const lineOf = (text: string, atMs = 1, task = 'a'): LogLine => ({ ...rowOf(text, atMs, task), at: new Date(atMs) })
const textsOf = (rows: readonly { text: string }[]) => rows.map(({ text }) => text)

/**
 * Runs a log query for the services a and b, which each have one task of the same name. `present` holds the stored lines, and
 * `followed` those that a request with `follow` returns.
 */
async function batchesOf(present: readonly LogLine[], query: string, followed = present): Promise<LogBatch[]> {
  async function* logs(ref: string, { since, until, head, tail, follow }: LogSearchOptions) {
    const response = searchResultBuffer<LogLine>({ head, tail } as LogRequest)
    for (const line of follow ? followed : present)
      if (line.task === ref && line.at >= (since ?? line.at) && line.at <= (until ?? line.at)) response.add(line)
    yield* response.result().lines
  }
  const [batches, { signal }] = [[] as LogBatch[], new AbortController()]
  for await (const batch of logRows({ services: { logs } } as never, 'a,b', new URLSearchParams(query), signal))
    batches.push(batch)
  return batches
}

t.test('pages in either direction hold each line once and in order, however many lines share a millisecond', async (t) => {
  const positions = fc.array(fc.tuple(fc.nat(12), fc.constantFrom('a', 'b')), { maxLength: 60, size: 'max' })
  const property = fc.property(positions, fc.integer({ min: 1, max: 9 }), fc.boolean(), async (positions, count, isForward) => {
    const all = positions.map(([atMs, task], n) => lineOf(`${n}`, atMs, task))
    const found: LogRow[] = []
    for (let ms: number | undefined = isForward ? 0 : 99; ms !== undefined;) {
      const [batch] = await batchesOf(all, `lines=${count}&${isForward ? 'forward&since' : 'until'}=${ms}`)
      found[isForward ? 'push' : 'unshift'](...(batch?.rows ?? []))
      ms = batch?.page?.nextMs
    }
    return String(textsOf(found)) === String(textsOf(all.toSorted((a, b) => +a.at - +b.at || a.task.localeCompare(b.task))))
  })
  await t.resolves(fc.assert(property, seeded))
})

t.test('pieces become one row, and followed lines neither repeat the page nor double an unfinished line', async (t) => {
  const long = [{ ...lineOf('ORDE\x1b['), continues: true } as const, lineOf('other', 1, 'b'), lineOf('2KR')]
  const present = [...long, { ...lineOf('wait'), unfinished: true } as const]
  const [page, ...rest] = await batchesOf(present, 'follow', [...long, lineOf('waited'), lineOf('new', 2)])
  t.same(textsOf(page?.rows ?? []), ['ORDER', 'other', 'wait'])
  t.same(
    textsOf(
      withNewRows(
        page?.rows ?? [],
        rest.flatMap(({ rows }) => rows),
      ),
    ),
    ['ORDER', 'other', 'waited', 'new'],
  )
})

t.test('a page names the nodes that did not respond, so that the browser can ask again', async (t) => {
  async function* logs(): AsyncGenerator<LogLine> {
    yield { ...lineOf('[skein] w1 did not respond'), node: 'w1', notice: 'unanswered' }
    yield { ...lineOf('[skein] old lines are deleted'), notice: 'deleted' }
  }
  const batches = logRows({ services: { logs } } as never, 'a,b', new URLSearchParams(), new AbortController().signal)
  const [{ notices, unanswered } = {}] = await Array.fromAsync(batches)
  t.strictSame([notices, unanswered], [['w1 did not respond', 'old lines are deleted'], ['w1']])
})

t.test('a plan shows the values of a change, except those that a viewer may not see', async (t) => {
  const specOf = (replicas: number, secret: string) => ({
    mode: { replicas },
    task: { env: { KEY: secret }, payload: { token: secret } },
    routes: [{ requestHeaders: { authorization: secret } }],
  })
  t.strictSame(specChanges(specOf(5, 'a'), specOf(2, 'b')), [
    '~ mode.replicas 5 → 2',
    '~ task.env.KEY',
    '~ task.payload.token',
    '~ routes',
  ])
})

t.test('the page drops rows far from the viewed one in whole milliseconds, and records where to reload them', async (t) => {
  const rows = [1, 2, 2, 3, 4].map((atMs) => rowOf('x', atMs))
  // `trimLogWindow` takes the loaded rows, the viewed row (undefined for the end of the log), and the limits.
  t.same(trimLogWindow({ rows }, undefined, { rows: 3, chars: 9 }), { rows: rows.slice(1), earlierMs: 1, laterMs: undefined })
  t.same(trimLogWindow({ rows }, rows[0], { rows: 9, chars: 2 }), { rows: rows.slice(0, 3), earlierMs: undefined, laterMs: 3 })
})

t.test('a stack trace stays together while another task writes', async (t) => {
  const traces = [
    'Error: x\n    at f (a.js:1:1) {\n  code: 1\n}',
    'Error: Cannot find module\nRequire stack:\n- /a.js\n    at f (a.js:1:1)',
    'AssertionError [ERR_ASSERTION]: x\n\n  {\n+   a: 1\n  }\n\n    at f (a.js:1:1)',
    'a.Exception: x\n\tat A.b\nCaused by: b.SQLException: y\nDetail: z\n\tat C.d',
    'java.lang.Error: x\n\tat A.b(A.java:1)\nCaused by: y\n\t... 3 more',
    'failed\nTraceback (most recent call last):\n  File "a"\nKeyError: 1\n\nDuring handling of the above exception:\n\nTraceback (most recent call last):\n  File "b"\nValueError: 2',
    'panic: x\n\ngoroutine 1 [running]:\nmain.main()\n\t/a.go:1 +0x1',
    'PHP Fatal error: x\nStack trace:\n#0 /a.php(1): f()\n#1 {main}',
  ]
  for (const trace of traces) {
    const rows = ['before', ...trace.split('\n'), 'after'].flatMap((text) => [rowOf(text), rowOf('noise', 1, 'b')])
    const entries = entriesOf(rows).map((entry) => textsOf(entry).join('\n'))
    t.same(
      entries.filter((text) => text !== 'noise'),
      ['before', trace, 'after'],
    )
  }
})

t.test('a search for the first or last line of an entry finds the entry that the page shows', async (t) => {
  const kinds = fc.array(fc.constantFrom('Error: x', 'plain', '    at f', '  more', 'Caused by: Error: y'), {
    maxLength: 15,
    size: 'max',
  })
  const property = fc.property(kinds, (kinds) => {
    const texts = kinds.map((kind, n) => `${kind} <${n}>`)
    const found = (grep = '') => {
      const matcher = new LineMatcher({ grep, traces: true })
      return String(textsOf(texts.flatMap((text) => matcher.push(lineOf(text)))))
    }
    const entries = entriesOf(texts.map((text) => rowOf(text))).map(textsOf)
    return entries.every((entry) => [entry[0], entry.at(-1)].every((grep) => found(grep) === String(entry)))
  })
  await t.resolves(fc.assert(property, seeded))
  t.equal(entriesOf(['Error: x', 'plain', 'Error: y', '    at f'].map((text) => rowOf(text))).length, 3)
})

t.test('the last lines of a crash name the error, however long its trace is', async (t) => {
  const texts = ['Error: no module', 'Require stack:', ...Array(80).fill('    at f'), 'bye']
  t.match(lastLinesOf(texts.map((text) => rowOf(text))), { length: 16, 0: 'Error: no module', 3: '68 more lines', 15: 'bye' })
})

t.test('plain text has no control code, and is the same for one line as for many', async (t) => {
  t.equal(plainText('\x1b[?1h\x1b=\x1b[2Ka\x1b]8;;http://x\x07b\x1b(B\u202e\0\t<i>\rc\r'), 'ab\t<i> c')
  const unit = fc.constantFrom('\x1b', '[', ']', '\\', '\x07', '\r', '\x9b', '1', ';', 'm', ' ', 'é')
  const property = fc.property(fc.array(fc.string({ unit })), (lines) => {
    const plain = lines.map(plainText)
    return !/\p{Cc}/u.test(plain.join('')) && plainText(lines.join('\n')) === plain.join('\n')
  })
  await t.resolves(fc.assert(property, seeded))
})

t.test('a JSON line has a level, a message and exact fields, and anything else stays text', async (t) => {
  t.same(jsonLine('{"log":{"level":"warn"},"msg":"\\u001b[1mhi","id":12345678901234567891,"tags":[1]}'), {
    level: ['log.level', 'warn'],
    message: 'hi',
    fields: [
      ['id', '12345678901234567891'],
      ['tags', '[1]'],
    ],
  })
  for (const text of ['{', '{}', '[1]', '{"a":1} more']) t.equal(jsonLine(text), undefined)
  const property = fc.property(fc.json(), (json) => Number(jsonLine(`{"a":${json},"b":1234567890123456}`)?.fields.length) >= 2)
  await t.resolves(fc.assert(property, seeded))
})

t.test('a spec shows unknown fields, and hides the values that a viewer may not see', async (t) => {
  const task = { command: ['a', 'b'], env: { KEY: 'hush' }, payload: { a: 'hush' } }
  t.same(Object.fromEntries(specRows({ task, routes: [{ requestHeaders: { k: 'hush' } }], future: { on: false, job: {} } })), {
    'task.command': '["a","b"]',
    'task.env.KEY': '(hidden)',
    'task.payload': '(hidden)',
    'routes[0].requestHeaders.k': '(hidden)',
    'future.on': 'false',
    'future.job': '{}',
  })
})
