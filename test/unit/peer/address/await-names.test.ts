/**
 * Tests `awaitNames`, which makes a founder (one of the managers that bootstrap a cluster) wait for the other managers' DNS names
 * to resolve. On a host with several networks, their addresses decide which address it advertises.
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { SeedResolver } from '../../../../lib/control/client/connection/seeds.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { type AwaitNamesDeps, awaitNames } from '../../../../lib/peer/address/await-names.js'
import { advertisedAddress } from '../../../../lib/peer/address/listen.js'

const interfaces = ['172.18.0.2', '10.192.0.33'].map((address) => ({ address, family: 'IPv4', internal: false }))
const sourceTo = async (host: string) => (host.startsWith('10.192.') ? '10.192.0.33' : '172.18.0.2')

/** A founder in a container whose default route is not on the network of `tasks.app`. */
async function start(resolvesAfterMs: number, more: Partial<AwaitNamesDeps> = {}) {
  const clock = new ManualClock()
  const startMs = clock.now()
  const lookup = async () => (clock.now() - startMs < resolvesAfterMs ? Promise.reject(new Error('ENOTFOUND')) : ['10.192.0.65'])
  const seeds = new SeedResolver(['tasks.app:7470'], lookup, clock)
  const warnings: string[] = []
  const logger = { ...silentLogger, warn: (_: unknown, message: string) => void warnings.push(message) }
  const [bound, { signal }] = ['0.0.0.0:7470', new AbortController()]
  const waiting = awaitNames({ seeds, bound, advertise: undefined, expect: 3, interfaces, clock, logger, signal, ...more })
  while (await Promise.race([waiting, setImmediate(true)])) clock.advance(250)
  const address = await advertisedAddress({ address: bound }, undefined, { interfaces, sourceTo, others: await seeds.list() })
  return { address, warnings, waitedMs: clock.now() - startMs }
}

t.test('a founder on two networks advertises its address on the network of names that resolve late', async (t) => {
  t.strictSame(await start(5_000), { address: '10.192.0.33:7470', warnings: [], waitedMs: 5_000 })
})

t.test('if no name resolves, a founder warns and advertises the address of its default route', async (t) => {
  t.match(await start(Number.POSITIVE_INFINITY), { address: '172.18.0.2:7470', warnings: [/default route.*set advertise/] })
})

t.test('a peer does not wait if it has only one possible address, bootstraps alone or is stopping', async (t) => {
  const cases: Partial<AwaitNamesDeps>[] = [
    { interfaces: interfaces.slice(1) },
    { advertise: 'app-1:7470' },
    { bound: '10.192.0.33:7470' },
    { expect: 1 },
    { expect: undefined },
    { signal: AbortSignal.abort() },
  ]
  for (const more of cases) t.equal((await start(5_000, more)).waitedMs, 0, Object.keys(more).join())
})
