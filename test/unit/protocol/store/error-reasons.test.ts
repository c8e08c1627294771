/**
 * Tests `detail.reason`, which tells apart the causes that share one error code, and its compatibility with older feature levels
 * and releases. `openHarness` opens a store whose commands commit at once, and `found` bootstraps the cluster.
 */
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { adviceOf, reasonsByCode } from '../../../../lib/base/error-advice.js'
import type { ErrorCode } from '../../../../lib/base/errors.js'
import { legacyDetail } from '../../../../lib/model/legacy-text/errors.js'
import { errorFromWire } from '../../../../lib/overlay/transport/remote-errors.js'
import { found, openHarness, put } from './harness.js'

const lib = new URL('../../../../../lib/', import.meta.url)

function argumentsAt(source: string, from: number): string {
  let end = from
  for (let depth = 1; depth > 0 && end < source.length; end++) depth += Number(source[end] === '(') - Number(source[end] === ')')
  return source.slice(from, end)
}

// Scans the source. The error's type cannot require a reason, because users construct these errors too.
t.test('every error with an overloaded code is constructed with a reason', async (t) => {
  // `reasonsByCode` lists the codes that have several causes.
  const construction = new RegExp(`new SkeinError\\(\\s*'(?:${Object.keys(reasonsByCode).join('|')})'`, 'g')
  const files = readdirSync(lib, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'))
  const sites = files.flatMap((file) => {
    const source = readFileSync(new URL(file, lib), 'utf8')
    return Array.from(source.matchAll(construction), (match) => `${file}: ${argumentsAt(source, match.index + match[0].length)}`)
  })
  t.ok(sites.length > 100)
  t.strictSame(
    sites.filter((site) => !/[{,]\s+reason\b/.test(site)),
    [],
  )
})

t.test('skein does not itself retry a code whose advice depends on the reason', async (t) => {
  for (const code of Object.keys(reasonsByCode)) t.equal(adviceOf(code as ErrorCode), 'by reason')
})

t.test('a reason is stored only from level 7, and callers get it at every level', async (t) => {
  for (const level of [6, 7]) {
    const { store, submit } = await openHarness()
    await submit(found, { op: 'cluster.level', level }, put('word'))
    const detail = { what: 'counter', reason: 'wrong-value' }
    for (const attempt of ['first attempt', 'retry'])
      await t.rejects(
        store.submit([{ op: 'kv.increment', key: 'word', by: 1 }], { by: 'client', requestId: 'id' }),
        { code: 'ERR_SKEIN_PRECONDITION', detail },
        attempt,
      )
    const stored = { ok: false, code: 'ERR_SKEIN_PRECONDITION', message: '', detail: level < 7 ? { what: 'counter' } : detail }
    t.strictSame(store.view().outcomeOf('id'), stored)
  }
})

t.test('errors of release 0.6.0 get a reason where it can be derived', async (t) => {
  // Columns: the error code, the message, the detail that release 0.6.0 sends, and the fields that decoding adds.
  const cases = [
    ['PRECONDITION', '4 builds are running already; try again later', { what: 'build' }, { reason: 'build-limit' }],
    ['PRECONDITION', 'building a on m1: try again later', { what: 'build' }, { reason: 'build-failed' }],
    ['PRECONDITION', '', { what: 'namespace uses it', holder: 'web' }, { reason: 'in-use' }],
    [
      'PRECONDITION',
      'secret key is used by a, b; update',
      { what: 'secret is used' },
      { reason: 'in-use', name: 'key', holder: 'a, b' },
    ],
    ['PRECONDITION', '', { what: 'transfer' }, {}],
    ['PORT_IN_USE', '', { address: '80/tcp' }, { reason: 'port-taken' }],
    ['PORT_IN_USE', '', { address: 'shop.example/' }, { reason: 'host-taken' }],
    ['PORT_IN_USE', 'all ports of 1-9 are published', { address: '1-9' }, { reason: 'no-free-port' }],
  ] as const
  for (const [name, message, old, added] of cases) {
    const { code, detail } = errorFromWire(`ERR_SKEIN_${name}`, message, old, '')
    t.strictSame(detail, { ...old, ...added })
    t.strictSame(legacyDetail(code, detail), old)
  }
  const newer = { what: 'level', reason: 'of-a-later-release' }
  t.strictSame(errorFromWire('ERR_SKEIN_PRECONDITION', '', newer, '').detail, newer)
})
