/**
 * Tests that moves, snapshots and restores cover everything that a task sees under a mount. An image's VOLUME nested in the mount
 * is a separate ("inner") Docker volume, which must be copied too or named in a warning. `clusterOfThree` is an in-memory
 * cluster.
 */
import t from 'tap'
import type { TransferDeps } from '../../../../lib/features/volumes/transfers/begin.js'
import { sparingUncopied, visibleLocations, withInnerVolumes } from '../../../../lib/features/volumes/transfers/seen-data.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { clusterOfThree } from '../../scheduler/data-cluster.js'

/**
 * Describes a copy of `rows-1`, for a service `s` whose replicas (`slots`) mount `source` at /lib/db, and whose image has the
 * VOLUME `declared`. Returns each inner volume as its replica and its path below the mount, and then the warnings. A VOLUME is
 * left out if it is outside the mount, or if several replicas have their own at the same place.
 */
function innerVolumesAndWarnings(source: string, declared: string, slots = [1]) {
  const mounts = [{ type: 'volume', source, target: '/lib/db/' } as const]
  const { resolved: spec } = resolveServiceSpec({ name: 'db', task: { image: 'db', mounts } })
  const users = slots.map((slot) => ({ service: 's', slot, spec, declared: [declared] }))
  const { places, warnings } = withInnerVolumes([{ source: 'rows-1' }], users)
  return [...(places[0]?.inner ?? []).map(({ slot, below }) => `${slot} ${below}`), ...warnings].join()
}

t.test('a VOLUME of the image is copied with the mount around it, or is named in a warning', async (t) => {
  t.equal(innerVolumesAndWarnings('rows-1', '/lib/db'), '')
  t.equal(innerVolumesAndWarnings('rows-1', '/lib/db/data'), 's.1 data')
  t.equal(innerVolumesAndWarnings('rows-{{.Task.Slot}}', '/lib/db/data', [1, 2]), 's.1 data')
  t.match(innerVolumesAndWarnings('rows-1', '/lib/db/data', [1, 2]), /^db: the image's VOLUME \/lib\/db\/data is left out/)
  t.match(innerVolumesAndWarnings('rows-1', '/lib/db2'), /^db: the image's VOLUME \/lib\/db2 is left out/)
})

t.test('a VOLUME with the backup mode skip causes no warning', async (t) => {
  const { cluster } = clusterOfThree()
  const mounts = [{ type: 'volume', source: 'rows', target: '/db' } as const]
  cluster.service('db', { replicas: 0, task: { image: 'db', mounts }, backupModes: [{ target: '/cache', mode: 'skip' }] })
  const deps = {
    store: { view: () => cluster.tables },
    engines: { call: async () => ['/cache/', '/logs'] },
  } as unknown as TransferDeps
  const { warnings } = await visibleLocations(deps, { node: 'n', names: ['rows'], isWritten: true }, [{ source: 'rows' }])
  t.same(warnings, ["db: the image's VOLUME /logs is left out; mount a named volume there to keep its data"])
})

t.test(
  'a nested VOLUME is found before the first task and without the image, and a restore that lacks it leaves it unchanged',
  async (t) => {
    const { cluster } = clusterOfThree()
    const mounts = [{ type: 'volume', source: 'rows', target: '/db' } as const]
    const service = cluster.service('db', { replicas: 0, task: { image: 'db', mounts } })
    const depsOf = (responses: Record<string, unknown>) => {
      const call = async (_node: string, method: string) => responses[method] ?? Promise.reject(new Error(`${method} fails`))
      return { store: { view: () => cluster.tables }, engines: { call } } as unknown as TransferDeps
    }
    // The locations that a restore of `rows` would write, given the engine's responses. `fetchImage` gives the image's VOLUME
    // paths, and `listSlotVolumes` the node's existing volumes for them.
    const written = (responses: Record<string, unknown>) =>
      visibleLocations(depsOf(responses), { node: 'n', names: ['rows'], isWritten: true }, [{ source: 'rows' }])
    const found = await written({ fetchImage: ['/db/data'] })
    t.equal(found.places[0]?.inner?.[0]?.below, 'data')
    // Records that the service's image is known to have a VOLUME.
    cluster.apply({ op: 'service.imageVolumes', id: service, specVersion: 1 })
    t.same(await written({ listSlotVolumes: [{ service, slot: 1, path: '/db/data' }] }), found)
    await t.rejects(written({ listSlotVolumes: [] }), /fetchImage fails/)

    // Narrows those locations for a snapshot whose directory for the VOLUME is in this state.
    const from = (state: string) =>
      sparingUncopied(depsOf({ lookAtData: [{ state }] }), found, { node: 'n', places: [{ source: 'copy', part: 0 }] })
    t.same(await from('data'), found)
    t.match(await from('empty'), { places: [{ inner: { length: 0 } }], warnings: ['/db/data is unchanged'] })
  },
)
