/**
 * Tests HTTP access logs. The proxy process buffers the lines (`RequestTrace`), and passes them to its peer, which stores them by
 * service (`AccessLogs`).
 */
import { readdir } from 'node:fs/promises'
import t from 'tap'
import { Catalog } from '../../../../lib/runtime/discovery/index.js'
import { AccessLogs } from '../../../../lib/runtime/ingress/peer/access-logs.js'
import { IngressCounters } from '../../../../lib/runtime/ingress/proxy/counters.js'
import type { RequestContext } from '../../../../lib/runtime/ingress/proxy/http/request-context.js'
import { RequestTrace } from '../../../../lib/runtime/ingress/proxy/http/request-trace.js'

function fakeRequest(service: string, path: string): RequestContext {
  const client = { address: '192.0.2.1', scheme: 'http' }
  const fixed = { id: 'id', method: 'GET', status: 200, durationMs: 1, sentBytes: 0, header: () => undefined, client }
  return {
    ...fixed,
    service,
    target: { host: 'a', path },
    downstream: { head: { httpVersion: '1.1' } },
  } as unknown as RequestContext
}

async function pathsOf(logs: AccessLogs, service: string): Promise<readonly string[]> {
  const paths: string[] = []
  for await (const { text } of logs.read(service, {})) paths.push(JSON.parse(text).path)
  return paths
}

t.test(
  "the newest lines are buffered while the peer is down, survive its restart, and evict no other service's lines",
  async (t) => {
    const dir = t.testdir()
    const [logs, counters] = [new AccessLogs(dir), new IngressCounters()]
    let isPeerDown = true
    const trace = new RequestTrace({ catalog: new Catalog(), counters, warn: () => undefined }, async (records) => {
      if (isPeerDown) throw new Error('away')
      await logs.append(records)
    })
    const odd = '/"\n\x1b[2J\xff'
    trace.record(fakeRequest('quiet', odd))
    await trace.flush()
    for (let index = 0; index < 10_000; index++) trace.record(fakeRequest('busy', `/${index}`))
    isPeerDown = false
    await trace.flush()
    await logs.close()

    const again = new AccessLogs(dir)
    const busy = await pathsOf(again, 'busy')
    t.same(await pathsOf(again, 'quiet'), [odd])
    t.ok(busy.length > 2_000 && busy.length < 8_000 && busy.every((path, index) => path === `/${10_000 - busy.length + index}`))
    t.ok(counters.metrics().skein_ingress_cut_access_logs_total)
    await again.keepOnly((service) => service === 'quiet')
    t.same(await readdir(dir), ['quiet'])
  },
)

t.test('lines that arrive after the logs have closed open no file', async (t) => {
  const dir = t.testdir()
  const logs = new AccessLogs(dir)
  await logs.close()
  await logs.append(new Map([['web', '2030-01-31T12:00:00.000Z stdout {}\n']]))
  t.same(await readdir(dir), [])
})
