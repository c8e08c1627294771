/**
 * Tests `DuplicateIds`, which decides what happens when a second process connects under the id of a connected node. It probes the
 * existing link to tell a duplicate from a restart. `check` takes the node id, the new process's instance id, the existing link
 * and the time, and returns an error if it refuses.
 */
import t from 'tap'
import { DuplicateIds } from '../../../../lib/overlay/transport/duplicate-ids.js'

/** A fake link to the process `instance`. A test acknowledges probes by setting `ackedProbe`. */
function link(instance: string) {
  return {
    instance,
    ackedProbe: 0,
    probes: 0,
    probe() {
      return ++this.probes
    },
  }
}

t.test('a node’s first link and further links from the same process are always accepted', async (t) => {
  const duplicates = new DuplicateIds()
  t.equal(duplicates.check('n', 'a', undefined, 0), undefined)
  t.equal(duplicates.check('n', 'a', link('a'), 0), undefined)
})

t.test('a process that answers probes keeps its link, however often a duplicate dials', async (t) => {
  const duplicates = new DuplicateIds()
  const older = link('a')
  // ERR_SKEIN_BUSY means that the probe is still pending. ERR_SKEIN_ALREADY_EXISTS means that the old process has answered it.
  t.match(duplicates.check('n', 'b', older, 100), { code: 'ERR_SKEIN_BUSY' })
  t.equal(older.probes, 1)
  for (const nowMs of [200, 5_000, 30_000]) {
    older.ackedProbe = older.probes
    t.match(duplicates.check('n', 'b', older, nowMs), { code: 'ERR_SKEIN_ALREADY_EXISTS', detail: { kind: 'node', name: 'n' } })
  }
  t.equal(older.probes, 4, 'each attempt sends a new probe')
  older.ackedProbe = older.probes
  t.match(duplicates.check('n', 'b', older, 100_000), { code: 'ERR_SKEIN_BUSY' }, 'an old answer does not count')
  t.equal(duplicates.check('n', 'b', older, 101_000), undefined)
})

t.test('a link that does not acknowledge a probe can be replaced after a second', async (t) => {
  const duplicates = new DuplicateIds()
  const older = link('a')
  older.probe()
  older.ackedProbe = 1
  t.match(
    duplicates.check('n', 'b', older, 100),
    { code: 'ERR_SKEIN_BUSY' },
    'the acknowledgement of an earlier probe does not count',
  )
  t.match(duplicates.check('n', 'b', older, 1_099), { code: 'ERR_SKEIN_BUSY' })
  t.equal(duplicates.check('n', 'b', older, 1_100), undefined)
  t.equal(older.probes, 2)
})
