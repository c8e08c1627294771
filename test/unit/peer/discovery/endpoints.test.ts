/**
 * Tests `PeerEndpoints.watch`, which reports changes to endpoints (the addresses of running tasks) from the rows that nodes
 * gossip. It must stay consistent with `list`, and rescan all rows only when necessary.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { PeerEndpoints } from '../../../../lib/peer/discovery/endpoints.js'
import type { EndpointRowRef } from '../../../../lib/peer/discovery/network-gossip.js'
import type { Endpoint } from '../../../../lib/protocol/contract/networks.js'
import type { CachedEndpointRow } from '../../../../lib/runtime/discovery/index.js'

/** Fake gossip rows of two networks, with a count of full scans. */
class Rows {
  readonly cached = new Map<string, CachedEndpointRow>()
  walks = 0
  #observer: ((row: EndpointRowRef | undefined) => void) | undefined

  set(network: string, task: string, state: 'ready' | 'draining' | undefined): void {
    const owner = 'node00000001'
    const value = { serviceName: 'web', host: '10.0.0.1', ports: [80], state: state ?? 'ready' } as CachedEndpointRow['value']
    if (state === undefined) this.cached.delete(`${network} ${task}`)
    else this.cached.set(`${network} ${task}`, { network: { id: network, name: network }, owner, task, value })
    this.#observer?.({ owner, task })
  }

  *rows(): Generator<CachedEndpointRow, void> {
    this.walks++
    yield* this.cached.values()
  }

  *rowsOf({ task }: EndpointRowRef): Generator<CachedEndpointRow, void> {
    for (const row of this.cached.values()) if (row.task === task) yield row
  }

  isUsable(): boolean {
    return true
  }

  observe(changed: (row: EndpointRowRef | undefined) => void): () => void {
    this.#observer = changed
    return () => {
      this.#observer = undefined
    }
  }

  /** Signals that any row may have changed. */
  everythingMayBeOther(): void {
    this.#observer?.(undefined)
  }
}

const taskOf = (slot: number): string => `service00001.${slot}.1`

t.test('a watch’s changes add up to the list, and a single changed task causes no full scan', async (t) => {
  const step = fc.record({
    network: fc.constantFrom('a', 'b'),
    slot: fc.integer({ min: 1, max: 4 }),
    state: fc.constantFrom('ready', 'draining', undefined),
    isRead: fc.boolean(),
  })
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 30 }), async (steps) => {
      const rows = new Rows()
      rows.set('a', taskOf(9), 'ready')
      const endpoints = new PeerEndpoints(rows)
      const watch = endpoints.watch({ service: 'web' })
      const reported = new Map<string, Endpoint>()
      const read = async (): Promise<void> => {
        for (const { prev, next } of (await watch.next()).value ?? []) {
          if (next !== undefined) reported.set(next.task, next)
          else if (prev !== undefined) reported.delete(prev.task)
        }
      }
      await read()
      for (const { network, slot, state, isRead } of steps) {
        rows.set(network, taskOf(slot), state)
        if (!isRead) continue
        rows.set('b', taskOf(9), rows.cached.has(`b ${taskOf(9)}`) ? undefined : 'ready') // there is something to read
        await read()
        const walks = rows.walks
        t.equal(walks, 1)
        t.same([...reported.values()].sort(bySlot), endpoints.list({ service: 'web' }))
        rows.walks = walks
      }
      endpoints.stop()
      await watch.next()
    }),
    { numRuns: 50 },
  )
})

t.test('a watch scans all rows after a global change, and when its reader is far behind', async (t) => {
  const rows = new Rows()
  const endpoints = new PeerEndpoints(rows)
  const watch = endpoints.watch()
  rows.set('a', taskOf(1), 'ready')
  t.equal((await watch.next()).value?.length, 1)
  rows.set('a', taskOf(2), 'ready')
  rows.everythingMayBeOther()
  t.equal((await watch.next()).value?.length, 1)
  t.equal(rows.walks, 2)
  for (let slot = 10; slot < 2_000; slot++) rows.set('a', taskOf(slot), 'ready')
  t.equal((await watch.next()).value?.length, 1_990)
  t.equal(rows.walks, 3)
  endpoints.stop()
  t.equal((await watch.next()).done, true)
})

function bySlot(a: Endpoint, b: Endpoint): number {
  return a.slot - b.slot
}
