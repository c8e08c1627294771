/**
 * Tests the states of TLS certificates, and how the leader's ACME controller paces its orders: backoff, Retry-After and namespace
 * quotas.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { AcmeController, type AcmeDeps } from '../../../../lib/features/routes/acme-controller.js'
import { newKey } from '../../../../lib/features/routes/acme-order.js'
import { pauseAfter, retryAfterMs } from '../../../../lib/features/routes/acme-retry.js'
import { evaluateCertificate } from '../../../../lib/features/routes/route-certificates.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { acmeSecretName } from '../../../../lib/model/traffic/http-route.js'
import { eventually } from '../../../support/engine.js'

const [hourMs, dayMs] = [3_600_000, 86_400_000]

t.test('a certificate is judged by its source, its time left and its last order', async (t) => {
  const validity = { fromMs: 0, toMs: 90 * dayMs }
  // Each row has the source (a user's secret, or ACME), the day within a validity of 90 days, the last order's error, the
  // expected state, and the day on which that state will change.
  for (const [source, day, failure, state, changesOnDay] of [
    ['secret', 75, undefined, 'valid', 76],
    ['secret', 76, undefined, 'expiring', 90],
    ['acme', 61, undefined, 'valid', 75],
    ['acme', 61, 'refused', 'failing', 75],
    ['acme', 75, 'refused', 'expiring', 90],
    ['acme', 90, 'refused', 'expired', Number.POSITIVE_INFINITY],
  ] as const) {
    const evaluated = evaluateCertificate('a.test', { source, validity, failure }, day * dayMs)
    t.same([evaluated.state, evaluated.changesAtMs / dayMs], [state, changesOnDay], `${source} on day ${day}`)
    if (state !== 'valid') t.match(evaluated.problem, new RegExp(`a.test expire.*${failure ?? ''}`))
  }
  t.equal(evaluateCertificate('a.test', { source: 'acme', validity: undefined, failure: undefined }, 0).state, 'ordered')
  t.match(evaluateCertificate('a.test', { source: 'acme', validity: undefined, failure: 'no DNS' }, 0).problem, /a.test: no DNS/)
})

t.test('failed orders back off to one a day', async (t) => {
  const pauses = Array.from({ length: 100 }, (_, index) => pauseAfter(index + 1))
  t.same(
    pauses,
    pauses.toSorted((a, b) => a - b),
  )
  t.same([pauses[0], pauses[8], pauses[99]], [15_000, dayMs, dayMs])
})

t.test('Retry-After holds seconds or a date, and is bounded', async (t) => {
  for (const [header, expected] of [
    ['120', 120_000],
    [new Date(dayMs + hourMs).toUTCString(), hourMs],
    [new Date(0).toUTCString(), 0],
    ['9'.repeat(400), 7 * dayMs],
    ['soon', 0],
    [undefined, 0],
  ] as const)
    t.equal(retryAfterMs(header, dayMs), expected, String(header).slice(0, 40))
})

t.test('the controller obeys Retry-After, even after the service is updated, and otherwise uses its own backoff', async (t) => {
  let rejection = { status: 429, 'retry-after': '7200' }
  let requests = 0
  const authority = createServer((_request, response) => {
    requests++
    const { status, ...headers } = rejection
    response.writeHead(status, { ...headers, 'content-type': 'application/json' }).end('{"detail":"too many"}')
  })
  await once(authority.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void authority.close().closeAllConnections())
  const directory = `http://127.0.0.1:${(authority.address() as AddressInfo).port}/dir`
  const [clock, key, service] = [new ManualClock(), newKey(), { id: 's', specVersion: 1 }]
  const view = {
    services: () => [service],
    spec: () => ({ routes: [{ host: 'a.test', tls: 'acme' }] }),
    secretByName: (name: string) => (name === acmeSecretName(directory) ? { id: 'key' } : undefined),
  }
  let failures = 0
  const controller = new AcmeController({
    acme: { directory },
    store: { view: () => view, onChange: () => () => undefined },
    clock,
    random: seededRandom(1),
    logger: silentLogger,
    open: () => Buffer.from(key),
    failed: () => failures++,
  } as unknown as AcmeDeps)
  t.teardown(() => controller.loop.stop())
  /**
   * Advances the clock, and expects this total of failed orders. An open order has a timer too, so the controller is idle only
   * when one timer is left.
   */
  const advance = async (ms: number, expected: number): Promise<void> => {
    clock.advance(ms)
    await eventually('the round is over', () => failures >= expected && clock.pending === 1)
    t.same([failures, requests], [expected, expected])
  }
  controller.loop.start()
  await advance(0, 1)
  t.match(controller.failureOf('a.test'), /status 429: too many/)
  service.specVersion++
  await advance(hourMs, 1)
  rejection = { status: 503, 'retry-after': '' }
  await advance(hourMs, 2)
  await advance(pauseAfter(2), 3)
})

t.test('a namespace that has used its quota of ACME orders waits, and delays no other host', async (t) => {
  const clock = new ManualClock()
  const routes = (...hosts: string[]) => ({ routes: hosts.map((host) => ({ host, tls: 'acme' })) })
  const view = {
    services: () => [{ id: 'tenant', namespace: 'shop' }, { id: 'own' }],
    spec: (id: string) => (id === 'own' ? routes('own.test') : routes('a.test', 'b.test', 'c.test')),
    namespace: () => ({ quota: { acmeOrders: 2 } }),
    secretByName: () => undefined,
  }
  const ordered: unknown[] = []
  // Without an authority every order fails at once.
  const controller = new AcmeController({
    store: { view: () => view, onChange: () => () => undefined },
    clock,
    logger: { warn: ({ host }: { host: string }) => ordered.push(host) },
    failed: () => undefined,
  } as unknown as AcmeDeps)
  t.teardown(() => controller.loop.stop())
  // Advances the clock, waits for `count` orders, and returns their hosts.
  const advance = async (ms: number, count: number): Promise<readonly unknown[]> => {
    clock.advance(ms)
    await eventually('the round is over', () => ordered.length >= count && clock.pending === 1)
    return ordered.splice(0)
  }
  controller.loop.start()
  t.same(await advance(0, 2), ['a.test', 'own.test'])
  t.same(await advance(1_000, 1), ['b.test'])
  t.same(await advance(hourMs, 1), ['own.test'])
  t.match(controller.failureOf('c.test'), /namespace shop has used its quota acmeOrders/)
  t.same(await advance(2 * hourMs, 2), ['a.test', 'own.test'])
})
