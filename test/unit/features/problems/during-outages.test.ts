/** Tests that alert webhooks and health checks behave correctly while DNS or a manager is failing. */
import dns from 'node:dns'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { postWebhook, webhookTimeoutMs } from '../../../../lib/features/problems/webhook/post.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'

t.test('an alert is delivered while dns.lookup hangs', async (t) => {
  const clock = new ManualClock()
  const server = createServer((_, response) => response.end()).listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  const { lookup, resolve4 } = dns
  t.teardown(() => void Object.assign(dns, { lookup, resolve4 }))
  Object.assign(dns, {
    lookup: () => setImmediate(() => clock.advance(webhookTimeoutMs - 1)),
    resolve4: (_: string, callback: (error: null, addresses: string[]) => void) => callback(null, ['127.0.0.1']),
  })
  // `postWebhook` resolves with the reason for a failure, so undefined means that the alert was delivered.
  t.equal(await postWebhook({ url: `http://chat.test:${(server.address() as AddressInfo).port}/` }, '{}', clock), undefined)
})
