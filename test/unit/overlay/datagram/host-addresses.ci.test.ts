/**
 * Tests `HostAddresses`, the non-blocking DNS cache for sending UDP datagrams. `find` returns a cached address, or undefined
 * until the lookup has finished. `recordContact` notes that a packet came from an address, which `find` then prefers.
 */
import t from 'tap'
import { HostAddresses } from '../../../../lib/overlay/datagram/host-addresses.js'

function setUp() {
  const requests: string[] = []
  const responses = new Map<string, PromiseWithResolvers<readonly string[]>>()
  const time = { nowMs: 0 }
  const hosts = new HostAddresses(
    (host) => {
      requests.push(host)
      const response = Promise.withResolvers<readonly string[]>()
      responses.set(host, response)
      return response.promise
    },
    () => time.nowMs,
  )
  const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
  return {
    requests,
    hosts,
    time,
    tick,
    response: (host: string) => responses.get(host) as PromiseWithResolvers<readonly string[]>,
  }
}

t.test('a name lookup never blocks, runs once and is cached', async (t) => {
  const { requests, hosts, time, tick, response } = setUp()
  for (let packet = 0; packet < 100; packet++) t.equal(hosts.find('a'), undefined)
  t.same(requests, ['a'])
  response('a').resolve(['10.0.0.1'])
  await tick()
  t.equal(hosts.find('a'), '10.0.0.1')
  time.nowMs = 15_001
  t.equal(hosts.find('a'), '10.0.0.1', 'the old answer counts until the new one is there')
  t.same(requests, ['a', 'a'])
  response('a').resolve(['10.0.0.2'])
  await tick()
  t.equal(hosts.find('a'), '10.0.0.2')
})

t.test('a hanging resolver gets at most two concurrent lookups, and cached names stay', async (t) => {
  const { requests, hosts, time, tick, response } = setUp()
  hosts.find('known')
  response('known').resolve(['10.0.0.1'])
  await tick()
  time.nowMs = 20_000
  for (let at = 0; at < 1_000; at++) hosts.find(`dead${at}`)
  t.equal(requests.length, 3)
  t.equal(hosts.find('known'), '10.0.0.1')
  response('dead0').reject(new Error('ENOTFOUND'))
  response('dead1').resolve(['10.0.0.9'])
  await tick()
  t.equal(hosts.find('dead0'), undefined)
  t.equal(hosts.find('dead1'), '10.0.0.9')
  for (let at = 0; at < 1_000; at++) hosts.find(`dead${at}`)
  t.equal(requests.length, 5, 'the next two, and not the one that just failed')
  t.notOk(requests.slice(3).includes('dead0'))
})

t.test('a failed lookup is retried later and keeps the cached addresses', async (t) => {
  const { requests, hosts, time, tick, response } = setUp()
  hosts.find('a')
  response('a').resolve(['10.0.0.1'])
  await tick()
  time.nowMs = 16_000
  hosts.find('a')
  response('a').reject(new Error('EAI_AGAIN'))
  await tick()
  t.equal(hosts.find('a'), '10.0.0.1')
  time.nowMs = 40_000
  hosts.find('a')
  t.equal(requests.length, 3)
})

t.test('a name’s addresses are tried in turn, and an address is kept while it answers', async (t) => {
  const { hosts, time, tick, response } = setUp()
  const addresses = ['2001:db8::1', '10.0.0.1', '10.0.0.2']
  hosts.find('a')
  response('a').resolve(addresses)
  await tick()
  const next = (): (string | undefined)[] => addresses.map(() => hosts.find('a'))
  t.same(next(), addresses)
  hosts.recordContact('10.0.0.9')
  t.same(next(), addresses, 'a packet from an unrelated address changes nothing')
  hosts.recordContact('10.0.0.1')
  t.same(new Set(next()), new Set(['10.0.0.1']))
  for (time.nowMs = 0; time.nowMs < 60_000; time.nowMs += 10_000) {
    hosts.recordContact('10.0.0.1')
    t.same(new Set(next()), new Set(['10.0.0.1']))
  }
  for (const nowMs of [80_000, 100_000]) {
    time.nowMs = nowMs
    hosts.recordContact('10.0.0.9')
  }
  t.same(new Set(next()), new Set(addresses), 'after a long silence, all addresses are tried again')
})

t.test('the number of remembered sender addresses is bounded', async (t) => {
  const { hosts, tick, response } = setUp()
  hosts.find('a')
  response('a').resolve(['10.0.0.1', '10.0.0.2'])
  await tick()
  for (let at = 0; at < 20_000; at++) hosts.recordContact(`10.1.${at >> 8}.${at & 255}`)
  hosts.recordContact('10.0.0.2')
  t.not(hosts.find('a'), hosts.find('a'), 'the last contact was not remembered, so the addresses alternate')
})

t.test('once the preferred address stops responding, every address is tried again', async (t) => {
  const { hosts, time, tick, response } = setUp()
  hosts.find('a')
  response('a').resolve(['2001:db8::1', '10.0.0.1'])
  await tick()
  hosts.recordContact('2001:db8::1')
  t.equal(hosts.find('a'), hosts.find('a'))
  time.nowMs = 31_000
  t.not(hosts.find('a'), hosts.find('a'))
})
