/**
 * Tests `namespaces.remove` with `purge`, which deletes a namespace with all its contents. The tests share one peer in virtual
 * time.
 */
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { connect, pass, startPeer } from '../../support.js'

const codec = { encode: (amount: number) => Uint8Array.of(amount), decode: ([amount = 0]: Uint8Array) => amount }

function counter() {
  let sum = 0
  return {
    codec,
    apply: (amount: number) => (sum += amount),
    snapshot: () => [codec.encode(sum)],
    async restore(chunks: AsyncIterable<Uint8Array>) {
      for await (const chunk of chunks) sum = codec.decode(chunk)
    },
  }
}

const peer = await startPeer(t, { machines: { counter } })
/** Adds 1 to the namespace's own replicated counter, and returns the sum. */
const count = async (name: string) => await (await peer.namespace(name).replicate('counter', { codec })).propose(1)
const { namespaces } = peer
const purge = { purge: true }

async function fill(name: string): Promise<void> {
  await namespaces.create({ name, allow: ['process'] })
  const team = peer.namespace(name)
  const text = `
services: { web: { command: sleep, secrets: [key], configs: [conf], networks: [back] } }
secrets: { key: { file: key } }
configs: { conf: { file: key } }
networks: { back: {} }`
  await team.stacks.deploy({ name: 'app', text, files: { key: 'x' } })
  await Promise.all(Array.from({ length: 600 }, (_, at) => team.kv.put(`key ${at}`, 'x')))
  await createQueue(team, 'mail').addMany(Array.from({ length: 600 }, (_, data) => ({ data, group: 'one' })))
  await team.locks.acquire('door')
  await count(name)
}

t.test('a purge lists what it deletes, leaves other namespaces alone, and a recreated namespace starts empty', async (t) => {
  for (const name of ['shop', 'blog']) await fill(name)
  const before = await namespaces.contents('blog')
  t.match(Object.fromEntries(before.map(({ sort, count }) => [sort, count])), {
    services: 1,
    secrets: 1,
    configs: 1,
    keys: 600,
    queues: 1,
    'state machines': 1,
    'locks and duties': 1,
  })
  t.strictSame(await namespaces.remove('shop', purge), before)
  await namespaces.create({ name: 'shop' })
  t.strictSame([await namespaces.contents('shop'), await namespaces.contents('blog')], [[], before])
  t.strictSame([await count('shop'), await count('blog')], [1, 2])
  await namespaces.remove('blog', { ...purge, wait: false })
  await t.rejects(peer.namespace('blog').kv.put('late', 'x'), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test("a purge ends the events of the namespace's queues, also of one without jobs", async (t) => {
  await namespaces.create({ name: 'idle' })
  const events = createQueue(peer.namespace('idle'), 'mail').events()
  await events.ready
  const ended = events[Symbol.asyncIterator]()
    .next()
    .catch((error: unknown) => error)
  await namespaces.remove('idle', purge)
  t.match(await Promise.race([ended, pass(100)]), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('a purge of default, or by a key of that namespace, is refused', async (t) => {
  await namespaces.create({ name: 'own' })
  const client = await connect((await peer.access.create({ name: 'boss', role: 'admin', namespace: 'own' })).key)
  t.teardown(() => client.stop())
  await t.rejects(client.namespaces.remove('own', purge), { code: 'ERR_SKEIN_FORBIDDEN' })
  await t.rejects(namespaces.remove('default', purge), { code: 'ERR_SKEIN_PRECONDITION' })
  await t.rejects(namespaces.remove('none', purge), { code: 'ERR_SKEIN_NOT_FOUND' })
  await t.rejects(namespaces.remove('own', { purge: 'false' as never }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.equal((await namespaces.get('own')).isPurging, undefined)
})
