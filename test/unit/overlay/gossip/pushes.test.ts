/**
 * Tests how much gossip a manager pushes to other managers and to readers (workers that receive all rows) while one worker writes
 * constantly. Pushes are flushed every 100 ms of virtual time. Periodic comparisons deliver the rows that were not pushed.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { GossipScope } from '../../../../lib/overlay/gossip/gossip-scope.js'
import type { GossipRow } from '../../../../lib/overlay/gossip/keyspace.js'
import { encodeGossip, type GossipMessage } from '../../../../lib/overlay/gossip/messages.js'

const flushMs = 100

/** Worker w1 writes, and m1 relays to m2 and reader r1. The reader compares as rarely as it would with a thousand owners. */
function relay() {
  const random = seededRandom(7)
  const createScope = (self: string, part: 'holder' | 'reader'): GossipScope =>
    new GossipScope({
      scope: 's',
      self,
      epoch: 1,
      part,
      random,
      accepts: (from, owner) => from === owner || from.startsWith('m'),
      timing: { syncMs: self === 'r1' ? 20_000 : 1_000 },
    })
  const scopes = new Map([
    ['w1', createScope('w1', 'reader')],
    ['m1', createScope('m1', 'holder')],
    ['m2', createScope('m2', 'holder')],
    ['r1', createScope('r1', 'reader')],
  ])
  const partners: Readonly<Record<string, readonly string[]>> = { w1: ['m1'], m1: ['m2'], m2: ['m1'], r1: ['m1'] }
  for (const [id, each] of scopes) each.partners(partners[id] ?? [])
  scopes.get('m1')?.readers(['w1', 'r1'])
  const messages: { readonly from: string; readonly to: string; readonly message: GossipMessage }[] = []
  let nowMs = 0
  return {
    writer: scopes.get('w1') as GossipScope,
    reader: scopes.get('r1') as GossipScope,
    /** All messages sent during the given flushes. Calls `write` before each flush. */
    run(flushes: number, write: (flush: number) => void = () => undefined) {
      messages.length = 0
      for (let flush = 0; flush < flushes; flush++) {
        write(flush)
        nowMs += flushMs
        for (const [from, each] of scopes) {
          const queue = each.tick(nowMs).map((send) => ({ from, ...send }))
          for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
            messages.push(next)
            const { to, message } = next
            queue.push(...(scopes.get(to)?.receive(next.from, message) ?? []).map((send) => ({ from: to, ...send })))
          }
        }
      }
    },
    /** The rows of w1 that m1 pushed, including repeats. */
    pushedTo: (node: string): readonly GossipRow[] =>
      messages.flatMap(({ from, to, message }) =>
        from === 'm1' && to === node && message.type === 'deltas' && message.push
          ? message.deltas.flatMap(({ owner, rows }) => (owner === 'w1' ? rows : []))
          : [],
      ),
    bytesTo: (node: string): number =>
      messages.filter(({ to }) => to === node).reduce((sum, { message }) => sum + encodeGossip(message).length, 0),
  }
}

t.test('pushes for an owner that writes constantly carry only the new rows', async (t) => {
  const r = relay()
  for (let key = 0; key < 400; key++) r.writer.write('t', `k${key}`, Buffer.from('first'))
  r.run(100)
  r.run(600, (flush) => r.writer.write('t', `k${flush % 400}`, Buffer.from(`${flush}`)))
  t.ok(r.pushedTo('r1').length <= 600, `${r.pushedTo('r1').length} rows to a reader`)
  t.ok(r.pushedTo('m2').length <= 1_200, `${r.pushedTo('m2').length} rows to a manager`)
  t.same(r.reader.get('w1', 't', 'k199'), Buffer.from('599'), 'and it has the last')
})

// Columns: the case, the number of flushes after which keys repeat, and the largest share of the written bytes that may reach the
// reader.
for (const [kind, periodFlushes, partMax] of [
  ['the same rows again and again', 1, 1 / 8],
  ['new rows, which comparisons bring', 60, 1 / 2],
] as const)
  t.test(`a reader receives only part of an owner’s unbounded writes: ${kind}`, async (t) => {
    const r = relay()
    r.run(20)
    r.run(600, (flush) => {
      for (let row = 0; row < 45; row++) r.writer.write('t', `${flush % periodFlushes} ${row}`, Buffer.alloc(1_000, flush))
    })
    const part = r.bytesTo('r1') / (600 * 45 * 1_000)
    t.ok(part < partMax, `${part} of what was written`)
  })
