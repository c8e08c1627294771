/**
 * Tests how `skein service logs` and `skein task logs` print to pipes and terminals. `run` executes the CLI in this process and
 * returns the exit code. The fake cluster returns the lines in `state.logs`, and records the API calls in `state.calls`.
 */
import t from 'tap'
import type { LogOptions } from '../../../../lib/model/tasks/task-io.js'
import { epochMs, fakeService } from '../../../support/cli/fake-cluster.js'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'

function setUp(): FakeDeps {
  const made = fakeDeps()
  const at = new Date(epochMs)
  made.state.services = [fakeService('web')]
  made.state.logs = [
    { task: 'abcdefghijkl.1.7', node: 'm1', stream: 'stdout', at, text: 'hello' },
    { task: 'other', node: 'w1', stream: 'stderr', at, text: 'oh\u001b[31m no' },
  ]
  return made
}

t.test('each line goes to its original stream, and a pipe gets it unchanged', async (t) => {
  const made = setUp()
  t.equal(await run(made, 'service logs web'), 0)
  t.equal(made.out(), 'web.1@m1 | hello\n')
  t.equal(made.err(), 'other@w1 | oh\u001b[31m no\n')
})

t.test('a search passes its flags on, and a notice goes to stderr without a prefix', async (t) => {
  const made = setUp()
  const text = '[skein] w1 did not answer: the node is down'
  made.state.logs = [{ task: '', node: 'w1', stream: 'stderr', at: new Date(epochMs), text, notice: 'unanswered' }]
  t.equal(await run(made, 'service logs web --grep paid -i --stream stdout --since 2d --until 1d12h'), 0)
  t.same([made.out(), made.err()], ['', `${text}\n`])
  const [since, until] = [48, 36].map((hours) => new Date(epochMs - hours * 3_600_000))
  t.match(made.state.calls.at(-1)?.args[1], { grep: 'paid', ignoreCase: true, streams: ['stdout'], since, until })
  t.equal(await run(made, 'service logs web --follow --until 1h'), 2)
})

t.test('an access log goes to stdout as a whole', async (t) => {
  const made = setUp()
  t.equal(await run(made, 'service logs web --access'), 0)
  t.same([made.out(), made.err()], ['web.1@m1 | hello\nother@w1 | oh\u001b[31m no\n', ''])
})

t.test('a pipe gets bytes that are not UTF-8 unchanged, and a split line rejoined', async (t) => {
  const made = setUp()
  const written: (string | Uint8Array)[] = []
  made.stdout.write = (text) => void written.push(text)
  const at = new Date(epochMs)
  const [task, other] = ['abcdefghijkl.1.7', 'abcdefghijkl.2.1']
  const bytes = Uint8Array.of(0xff, 0x1b, 0x80)
  made.state.logs = [
    { task, node: 'm1', stream: 'stdout', at, text: 'long ', continues: true },
    { task, node: 'm1', stream: 'stdout', at, text: 'line' },
    { task, node: 'm1', stream: 'stdout', at, text: '\ufffd\u001b\ufffd', bytes },
    { task, node: 'm1', stream: 'stdout', at, text: 'cut off', continues: true },
    { task: other, node: 'm1', stream: 'stdout', at, text: 'another', continues: true },
  ]
  t.equal(await run(made, 'service logs web'), 0)
  t.same(
    Buffer.concat(written.map((each) => Buffer.from(each))),
    Buffer.concat([
      Buffer.from('web.1@m1 | long line\nweb.1@m1 | '),
      bytes,
      Buffer.from('\nweb.1@m1 | cut off\nweb.2@m1 | another\n'),
    ]),
  )
})

t.test('on a terminal, colours are reset after each line and other control sequences are escaped', async (t) => {
  const esc = '\u001b'
  const cases: readonly (readonly [written: string, coloured: string, plain: string])[] = [
    ['plain', 'plain', 'plain'],
    [`${esc}[32mLOG${esc}[39m started`, `${esc}[32mLOG${esc}[39m started${esc}[0m`, 'LOG started'],
    [`${esc}[1;38:5:208mleft open`, `${esc}[1;38:5:208mleft open${esc}[0m`, 'left open'],
    [`${esc}[2Jcleared${esc}]0;title\u0007`, '^[[2Jcleared^[]0;title^G', '^[[2Jcleared^[]0;title^G'],
    ['10 %\r20 %\r', '10 %^M20 %', '10 %^M20 %'],
    ['a\tb\u007f\u009b2J', 'a\tb^?\\x9b2J', 'a\tb^?\\x9b2J'],
  ]
  for (const [text, coloured, plain] of cases) {
    for (const [env, displayed] of [
      [{}, coloured],
      [{ NO_COLOR: '1' }, plain],
      [{ TERM: 'dumb' }, plain],
    ] as const) {
      const made = fakeDeps({ tty: true, env: { SKEIN_CONNECT: 'skein://token@127.0.0.1:7946', ...env } })
      made.state.services = [fakeService('web')]
      made.state.logs = [{ task: 'abcdefghijkl.1.7', node: 'm1', stream: 'stdout', at: new Date(epochMs), text }]
      t.equal(await run(made, 'service logs web'), 0)
      t.equal(made.out(), `web.1@m1 | ${displayed}\n`)
    }
  }
})

t.test('--timestamps begins each line with its time', async (t) => {
  const made = setUp()
  await run(made, 'task logs web.1 --timestamps')
  t.equal(made.out(), '2026-01-31T12:00:00.000Z abcdefghijkl.1.7@m1 | hello\n')
})

t.test('--format json prints one value, and jsonl or --follow prints one value per line', async (t) => {
  const full = setUp()
  t.equal(await run(full, 'service logs web --format json'), 0)
  t.match(JSON.parse(full.out()), { items: [{ text: 'hello' }, { stream: 'stderr' }] })
  const made = setUp()
  t.equal(await run(made, 'service logs web --format jsonl'), 0)
  const lines = made
    .out()
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown)
  t.match(lines, [
    { task: 'abcdefghijkl.1.7', stream: 'stdout', text: 'hello' },
    { stream: 'stderr', text: 'oh\u001b[31m no' },
  ])
  t.equal(made.err(), '')
})

t.test('--follow, --tail and --since reach the call', async (t) => {
  const cases: readonly (readonly [flags: string, options: Partial<LogOptions>])[] = [
    ['', { follow: false }],
    ['-f --tail 5', { follow: true, tail: 5 }],
    ['--since 10m', { since: new Date(epochMs - 600_000) }],
    ['--since 2026-01-30', { since: new Date('2026-01-30') }],
  ]
  for (const [flags, options] of cases) {
    const made = setUp()
    t.equal(await run(made, `service logs web ${flags}`), 0)
    t.match(made.state.calls.at(-1)?.args[1], options, flags)
  }
})

t.test('Ctrl-C ends --follow silently with exit code 130', async (t) => {
  const made = setUp()
  made.state.logLines = async function* () {
    yield* made.state.logs.slice(0, 1)
    made.signal('SIGINT')
    throw new Error('the stream was closed')
  }
  t.equal(await run(made, 'service logs -f web'), 130)
  t.equal(made.err(), '')
})

t.test('a stream that breaks by itself fails', async (t) => {
  const made = setUp()
  made.state.logLines = async function* () {
    yield* made.state.logs.slice(0, 1)
    throw new Error('the link broke')
  }
  t.equal(await run(made, 'service logs -f web'), 1)
  t.match(made.err(), /the link broke/)
})
