/**
 * Tests how `skein kv ls` prints long lists, large or binary values, and failures. `run` executes the CLI in this process against
 * a fake cluster, and returns the exit code.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'

const encoder = new TextEncoder()

/** A fake cluster with `count` keys, which are generated lazily. */
function depsOf(count: number, makeValue: (index: number) => Uint8Array, more: { readonly columns?: number } = {}): FakeDeps {
  const deps = fakeDeps(more)
  const entries = function* (): Generator<[string, { value: Uint8Array; version: number }]> {
    for (let index = 0; index < count; index++)
      yield [`key-${String(index).padStart(7, '0')}`, { value: makeValue(index), version: index + 1 }]
  }
  deps.state.kv = { [Symbol.iterator]: entries } as unknown as typeof deps.state.kv
  return deps
}

t.test('a long list is printed completely in every format', async (t) => {
  for (const line of ['kv ls', 'kv ls -q', 'kv ls --format json', 'kv ls --format jsonl']) {
    const deps = depsOf(5_000, () => encoder.encode('1'))
    t.equal(await run(deps, line), 0, line)
    const text = deps.out()
    const count = text.split('key-').length - 1
    t.equal(count, 5_000, line)
    if (line.endsWith('json')) t.equal((JSON.parse(text) as { readonly version: number }).version, 5_000)
  }
})

t.test('large values are truncated on a terminal and printed whole to a pipe', async (t) => {
  const value = encoder.encode('é'.repeat(50_000))
  const narrow = depsOf(100, () => value, { columns: 60 })
  t.equal(await run(narrow, 'kv ls'), 0)
  const [, first, ...others] = narrow.out().split('\n')
  t.equal(first, `key-0000000  1        100000  ${'é'.repeat(29)}…`)
  t.equal(others.length, 100)
  const piped = depsOf(2, () => value)
  await run(piped, 'kv ls')
  t.ok(piped.out().includes('é'.repeat(50_000)))
})

t.test('a value is shown as binary if its first bytes are not text', async (t) => {
  const values = [
    new Uint8Array([0xff, 0xfe]),
    encoder.encode('a\0b'),
    encoder.encode(`${'x'.repeat(4_095)}é`),
    new Uint8Array(0),
  ]
  const deps = depsOf(values.length, (index) => values[index] as Uint8Array, { columns: 40 })
  t.equal(await run(deps, 'kv ls'), 0)
  t.strictSame(
    deps
      .out()
      .trimEnd()
      .split('\n')
      .map((line) => line.slice(29)),
    ['VALUE', '(binary)', '(binary)', `${'x'.repeat(10)}…`, ''],
  )
})

t.test('a list that fails midway is still valid JSON, and includes the error', async (t) => {
  const deps = fakeDeps()
  const broken = function* (): Generator<[string, { value: Uint8Array; version: number }]> {
    yield ['a', { value: encoder.encode('1'), version: 1 }]
    throw new SkeinError('ERR_SKEIN_NO_QUORUM', 'no majority answers', { voters: 3, reachable: 1 })
  }
  deps.state.kv = { [Symbol.iterator]: broken } as unknown as typeof deps.state.kv
  t.equal(await run(deps, 'kv ls --format json'), 5)
  t.strictSame(JSON.parse(deps.out()), {
    items: [{ key: 'a', value: '1', version: 1 }],
    error: { code: 'ERR_SKEIN_NO_QUORUM', message: 'no majority answers' },
  })
  t.equal(deps.err(), '✖ ERR_SKEIN_NO_QUORUM: no majority answers\n')
  const empty = fakeDeps()
  t.equal(await run(empty, 'kv ls --format json'), 0)
  t.strictSame(JSON.parse(empty.out()), { items: [], version: 0, stale: false })
})
