/**
 * Tests that reading keys and then watching from the read's version misses and repeats no write. Two counters are incremented
 * continuously, so every change that a watch sees must add exactly one.
 */
import t from 'tap'
import type { KV } from '../../../../lib/index.js'
import { connect, eventually, pass, startPeer } from '../../support.js'

const counters = ['n/a', 'n/b']
const numberOf = (value: Uint8Array | undefined): number => Number(Buffer.from(value ?? []).toString())

/** The counters at one version of the store. */
interface CounterSnapshot {
  readonly prefix: string
  readonly since: number
  readonly counts: Map<string, number>
}

async function snapshotsOf(kv: KV): Promise<CounterSnapshot[]> {
  const list = kv.list('n/')
  const counts = new Map<string, number>()
  for await (const { key, value } of list) counts.set(key, numberOf(value))
  const { value, version } = await kv.read('n/a')
  return [
    { prefix: 'n/', since: await list.version, counts },
    { prefix: 'n/a', since: version, counts: new Map([['n/a', numberOf(value)]]) },
  ]
}

/** Follows the counters until `n/a` is deleted. Resolves with every change that does not add exactly one. */
async function gapsAfter(kv: KV, { prefix, since, counts }: CounterSnapshot): Promise<string[]> {
  const [gaps, reached] = [[] as string[], new Map(counts)]
  for await (const change of kv.watch(prefix, { since })) {
    if (change.type === 'removed') return gaps
    if (change.type === 'resync') return [...gaps, 'resync']
    if (change.type !== 'set') continue
    const [was, count] = [reached.get(change.key) ?? 0, numberOf(change.value)]
    if (count !== was + 1) gaps.push(`${change.key}: ${count} after ${was}`)
    reached.set(change.key, count)
  }
  return [...gaps, 'ended early']
}

t.test('a watch from the version of a read or list has every later write once, also when the leader stops', async (t) => {
  const leader = await startPeer(t, {})
  const [join, workerJoin] = [await leader.invite('manager'), await leader.invite('worker')]
  const [follower, writer, worker] = await Promise.all([
    startPeer(t, { join }),
    startPeer(t, { join }),
    startPeer(t, { join: workerJoin }),
  ])
  await eventually('all three vote', async () => leader.status().quorum.voters === 3)
  const client = await connect(`${workerJoin},${follower.address}`)
  t.teardown(() => client.stop())
  const histories = [follower, writer].map((peer) => {
    const history: string[] = []
    peer.on('leader', (event) => void history.push(event.leader === undefined ? 'lost' : 'known'))
    return history
  })

  const writing = new AbortController()
  const writes = counters.map(async (key) => {
    // If the writer becomes the only voter, its writes need no message, and virtual time would stand still.
    while (!writing.signal.aborted) await Promise.all([writer.kv.increment(key), pass(1)])
  })
  const read = async () =>
    (
      await Promise.all([follower, worker, client].map(async ({ kv }) => (await snapshotsOf(kv)).map((each) => ({ kv, each }))))
    ).flat()
  const watch = (readings: Awaited<ReturnType<typeof read>>) => readings.map(({ kv, each }) => gapsAfter(kv, each))

  await writer.kv.increment('n/a')
  const before = await read()
  const watches = watch(before)
  const [during] = await Promise.all([read(), leader.stop()])
  watches.push(...watch(during), ...watch(before), ...watch(await read()))
  writing.abort()
  await Promise.all(writes)
  // One more increment reveals any changes that were missed at the end.
  for (const key of counters) await writer.kv.increment(key)
  await writer.kv.delete('n/a')

  t.same((await Promise.all(watches)).flat(), [])
  for (const history of histories) t.notMatch(history.join(), /lost,lost/, 'a manager reports a lost leader once')
})
