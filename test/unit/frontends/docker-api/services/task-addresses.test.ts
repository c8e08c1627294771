/**
 * Tests how the Docker API server gets the IP addresses that it reports for tasks. It requests them for the node on which it
 * runs, shares them between callers, and renews them periodically.
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { TaskAddressLookup } from '../../../../../lib/frontends/docker-api/services/task-addresses.js'
import type { TaskAddresses as AddressesResponse } from '../../../../../lib/index.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'

const [a, b] = [
  { id: 'a', observed: 'running' },
  { id: 'b', observed: 'running' },
] as const

/**
 * Creates a lookup on `node` with a stub cluster, which replies with `seen.response`. A response's `obstacle` says why addresses
 * are missing. `book` is the lookup, whose `of(tasks)` resolves to a function from task to address. `list` returns the addresses
 * of `a` and `b`, and `renew` advances the clock to the next renewal.
 */
function setUp(node: string | undefined) {
  const clock = new ManualClock()
  const seen = { requests: [] as string[], warnings: [] as string[], response: { addresses: {} } as AddressesResponse | Error }
  const addresses = async (_node: string, ids: readonly string[]): Promise<AddressesResponse> => {
    seen.requests.push(ids.join())
    if (seen.response instanceof Error) throw seen.response
    return seen.response
  }
  const logger = { warn: (_fields: unknown, message: string) => void seen.warnings.push(message) }
  const lookup = new TaskAddressLookup({
    cluster: { tasks: { addresses } },
    clock,
    logger,
    node,
    stopping: new AbortController().signal,
  })
  const list = async () => [a, b].map(await lookup.of([a, b]))
  const renew = async (): Promise<void> => {
    clock.advance(5_000)
    await setImmediate()
  }
  return { seen, book: lookup, list, renew, clock }
}

t.test('a server that runs on no node reports no addresses, and sends no requests', async (t) => {
  const { seen, list } = setUp(undefined)
  t.same([await list(), seen.requests], [[undefined, undefined], []])
})

t.test('concurrent callers share one request, which covers only running tasks', async (t) => {
  const { seen, book, list } = setUp('n1')
  seen.response = { addresses: { a: '1', b: '2' } }
  t.same((await Promise.all([list(), list(), list()])).flat().join(''), '121212')
  const ended = { id: 'a', observed: 'failed' } as const
  t.equal((await book.of([ended, { id: 'c', observed: 'starting' }]))(ended), undefined)
  t.same(seen.requests, ['a,b'])
})

t.test('when the address pool is exhausted, a task gets one warning, and an address once one is free', async (t) => {
  const { seen, list, renew } = setUp('n1')
  seen.response = { addresses: { a: '1' }, obstacle: 'all are in use' }
  t.same(await list(), ['1', undefined])
  await renew()
  await list()
  t.match(seen.warnings, { length: 1, 0: /no address.*all are in use/ })
  seen.response = { addresses: { a: '1', b: '2' } }
  await renew()
  t.same(await list(), ['1', '2'])
})

t.test('addresses are kept while renewals fail, and are forgotten with their tasks', async (t) => {
  const { seen, list, renew, clock } = setUp('n1')
  seen.response = { addresses: { a: '1', b: '2' } }
  await list()
  for (const response of [new Error('no manager'), { addresses: {}, obstacle: 'it did not answer in time' }]) {
    seen.response = response
    await renew()
    t.same(await list(), ['1', '2'])
  }
  seen.response = { addresses: {} }
  await renew()
  t.equal(clock.pending, 0, 'nothing is renewed any longer')
})
