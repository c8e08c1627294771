/**
 * Commands are stamped with the leader's time (`atMs`), which never goes back and so can be ahead of the wall clock. Tests that
 * events and audit entries then also store the wall-clock time (`wallMs`) for display, if the feature level (the protocol version
 * that all managers support) allows it. `openHarness` opens a store whose commands commit at once, and `found` bootstraps the
 * cluster.
 */
import t from 'tap'
import { found, openHarness } from './harness.js'

const hourMs = 3_600_000

t.test("from level 8, events and audit entries have the wall clock while the leader's time is ahead", async (t) => {
  for (const level of [7, 8]) {
    const { store, clock, submit } = await openHarness()
    await submit(found, { op: 'cluster.level', level })
    store.time.advanceTo(clock.wallMs() + 2 * hourMs)
    await submit(
      { op: 'audit.add', entries: [{ by: 'a', from: '', action: 'test', name: '', detail: '' }] },
      { op: 'events.add', events: [{ kind: 'service', action: 'test', name: 'web', detail: '' }] },
    )
    const newest = [[...store.view().audit.after(0, undefined)].at(-1), [...store.view().events.values()].at(-1)]
    for (const entry of newest)
      t.strictSame([entry?.atMs, entry?.wallMs], [clock.wallMs() + 2 * hourMs, level === 8 ? clock.wallMs() : undefined])
  }
})
