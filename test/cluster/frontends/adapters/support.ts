/** Helpers shared by the tests of the session, rate limit and socket.io adapters. */
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { KV, Peer } from '../../../../lib/index.js'
import { type CountingKV, countKey } from '../../../../lib/protocol/contract/apps/kv-count.js'
import type { Teardown } from '../../../support/cluster.js'

/** Three members of one cluster. */
export type Members = readonly [Peer, Peer, Peer]

/** Edge cases for session ids and rate limit keys. */
export const oddTexts = ['', 'a/b', 'x'.repeat(100_000), `${'x'.repeat(99_999)}y`, '\ud800', '\ud801', '\0\n', '__proto__', 'é']

export async function serve(t: Teardown, listener?: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close().closeAllConnections())
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

/** Counts the writes that stores attempt. */
export class WriteCount {
  count = 0

  on({ kv }: Peer): { readonly kv: KV } {
    const counted = (['put', 'delete', 'increment', 'transaction', countKey] as const).map((name) => [
      name,
      (...args: unknown[]): unknown => {
        this.count++
        return Reflect.apply((kv as KV & CountingKV)[name], kv, args)
      },
    ])
    return { kv: { ...kv, ...Object.fromEntries(counted) } }
  }
}

/** Whether the tests are running against the oldest supported versions of the packages. */
export const isOldest = import.meta.resolve('@fastify/session').includes('/oldest-fastify-session/')

export const warnings: string[] = []
process.on('warning', ({ name, message }) => name === 'SkeinWarning' && warnings.push(message))
