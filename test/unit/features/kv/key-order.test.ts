/** Tests `KeyOrder`, which holds a write back while an earlier write to one of its keys is unfinished. */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { KeyOrder, type WriteKind } from '../../../../lib/features/kv/key-order.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'

function harness() {
  const clock = new ManualClock()
  const order = new KeyOrder(clock)
  /** The writes in flight, in the order in which they were sent. */
  const inFlight = new Map<string, () => void>()
  const write = (name: string, keys: string, kind: WriteKind = 'plain', head = {}) =>
    order.write(
      [...keys],
      kind,
      { requestId: name, deadlineMs: 1_000, ...head },
      () => new Promise<void>((end) => inFlight.set(name, end)),
    )
  const finish = async (...names: string[]): Promise<string[]> => {
    for (const name of names) {
      inFlight.get(name)?.()
      inFlight.delete(name)
    }
    await new Promise(setImmediate)
    return [...inFlight.keys()]
  }
  return { clock, write, finish, inFlight }
}

t.test('queued writes are sent together, except for the newest, and other keys do not wait', async (t) => {
  const { write, finish } = harness()
  for (const name of ['1', '2', '3', '4']) void write(name, 'a')
  void write('other', 'b')
  t.same(await finish(), ['1', 'other'])
  t.same(await finish('1', 'other'), ['2', '3'])
  t.same(await finish('3'), ['2'])
  t.same(await finish('2'), ['4'])
})

t.test('increments wait for other writes, but not for each other', async (t) => {
  const { write, finish } = harness()
  for (const name of ['i1', 'i2', 'put', 'i3', 'i4']) void write(name, 'a', name === 'put' ? 'plain' : 'increment')
  t.same(await finish(), ['i1', 'i2'])
  t.same(await finish('i1', 'i2'), ['put'])
  t.same(await finish('put'), ['i3', 'i4'])
})

t.test('the last put before a touch or an increment is held back too, because it decides the value', async (t) => {
  for (const kind of ['touch', 'increment'] as const) {
    const { write, finish } = harness()
    for (const name of ['1', '2', '3']) void write(name, 'a')
    void write('last', 'a', kind)
    t.same([await finish('1'), await finish('2'), await finish('3')], [['2'], ['3'], ['last']])
  }
})

t.test('a waiting write that times out or is aborted is never sent, and frees its other keys', async (t) => {
  const { clock, write, finish } = harness()
  const aborting = new AbortController()
  void write('first', 'a')
  const late = t.rejects(write('late', 'ab', 'plain', { deadlineMs: 100 }), { code: 'ERR_SKEIN_TIMEOUT' })
  const aborted = t.rejects(write('aborted', 'a', 'plain', { signal: aborting.signal }), { code: 'ERR_SKEIN_ABORTED' })
  void write('behind', 'b')
  aborting.abort()
  clock.advance(100)
  await Promise.all([late, aborted])
  t.same(await finish('first'), ['behind'])
})

t.test('random writes are all sent, in the order of each key, and never beside another kind', async (t) => {
  const faults: string[] = []
  for (let seed = 1; seed <= 40; seed++) {
    const random = seededRandom(seed)
    const any = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] as T
    const { write, finish, inFlight } = harness()
    const made: { keys: string; kind: WriteKind }[] = []
    const sent = new Set<number>()
    while (made.length < 30 || inFlight.size > 0) {
      if (made.length < 30 && random() < 0.6) {
        const next = { keys: any(['a', 'b', 'c', 'ab', 'bc', 'aa']), kind: any(['plain', 'ephemeral', 'increment'] as const) }
        void write(String(made.push(next) - 1), next.keys, next.kind)
      } else await finish(any([...inFlight.keys()]))
      for (const at of [...inFlight.keys()].map(Number).filter((each) => !sent.has(each))) {
        const { keys, kind } = made[at] as (typeof made)[0]
        for (const [before, other] of made.slice(0, at).entries())
          if ([...keys].some((key) => other.keys.includes(key)))
            if (!sent.has(before) || (inFlight.has(String(before)) && other.kind !== kind)) faults.push(`seed ${seed}: ${at}`)
        sent.add(at)
      }
    }
    if (sent.size < 30) faults.push(`seed ${seed}: stuck`)
  }
  t.same(faults, [])
})
