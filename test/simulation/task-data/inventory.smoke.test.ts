/**
 * Unit tests for how skein classifies a task's storage (named volume, bind mount, image VOLUME and so on). `specOf(kind)` is a
 * sample service with that kind of storage, and `fateOf` is what an operation does to its data. A slot's volume is the one that
 * skein creates for one replica at an image's VOLUME path.
 */
import t from 'tap'
import { seededRandom } from '../../../lib/base/random.js'
import { dataOperations, fateOf, placeKinds } from '../../../lib/model/data/fates.js'
import {
  isSlotVolume,
  newSlotBinding,
  slotBindingName,
  slotVolumeOf,
  withoutEngineName,
} from '../../../lib/model/data/slot-volume.js'
import { storageLocationsOf } from '../../../lib/model/data/storage-locations.js'
import { dataOf, ownerOfData, sourceOf, unscopedData } from '../../../lib/model/data/volume.js'
import { resolveServiceSpec } from '../../../lib/model/spec/resolve-service.js'
import { examples, specOf } from './kinds.js'

t.test('each kind of storage is recognised, and each mount and VOLUME appears once', async (t) => {
  // Only the files tell a database from any other VOLUME.
  for (const kind of placeKinds.filter((each) => each !== 'database')) {
    const { resolved } = resolveServiceSpec(specOf(kind))
    // The image's VOLUME paths. `inner` is a VOLUME inside a mount. The other kinds get two spellings of one path, and `unknown`
    // means that no node has reported the paths yet.
    const declared = kind === 'inner' ? ['/data/inner'] : ['/data/', 'data']
    const locations = storageLocationsOf(resolved, kind === 'unknown' ? kind : examples[kind].hasVolume ? declared : [])
    t.equal(locations.at(-1)?.kind, kind)
    const targets = new Set([...(resolved.task.mounts ?? []).map(({ target }) => target), locations.at(-1)?.target])
    t.same(
      locations.map(({ target }) => target),
      [...targets],
      kind,
    )
  }
})

t.test('only a purge erases data that tasks have written to a disk', async (t) => {
  const erased = placeKinds.flatMap((kind) =>
    dataOperations.flatMap((operation) => (fateOf({ kind }, operation) === 'erased' && operation !== 'purge' ? kind : [])),
  )
  // A purge removes a namespace with its data. `upload` is read-only files from a deploy, and `scratch` is a tmpfs.
  t.same([...new Set(erased)], ['upload', 'scratch'])
})

t.test("the name of a slot's volume parses back into its parts, whatever characters its path contains", async (t) => {
  const random = seededRandom(7)
  const pieces = ['a', '@', '.1', ' ', '\n', 'skein-image', '@db.2', 'é']
  const word = () =>
    Array.from({ length: 1 + Math.floor(random() * 3) }, () => pieces[Math.floor(random() * pieces.length)]).join('')
  const wrong = Array.from({ length: 500 }, (_, index) => {
    // A scope is the prefix that a namespace adds to names.
    const scope = index % 2 === 0 ? '' : 'skein-ns.shop.k3x9.'
    const parts = { path: `/${word()}/${word()}`, volume: `${scope}skein-1`, scopedService: `${scope}db`, slot: index }
    const name = slotBindingName(parts)
    // From the stored name must follow: its parts, the Docker volume, and the name that users see. A new name for the same slot
    // may differ only in its Docker volume (the engine name).
    const isRight =
      JSON.stringify(slotVolumeOf(name)) === JSON.stringify(parts) &&
      sourceOf(name) === parts.volume &&
      unscopedData(name) === `/skein-image${parts.path}@db.${index}` &&
      withoutEngineName(newSlotBinding(withoutEngineName(name), ownerOfData(name)) ?? '') === withoutEngineName(name)
    return isRight ? [] : name
  })
  t.same(wrong.flat(), [])
})

t.test("a bind mount cannot pass for a slot's volume", async (t) => {
  const mounts = [{ type: 'bind', source: '/skein-image/data//other', target: '/data', createSource: true }] as const
  // The host paths that replica 1 of a service with the id `id` must follow. This source imitates the name of a slot's volume.
  const [data] = dataOf(resolveServiceSpec({ name: 'db', task: { image: 'db', mounts } }).resolved, 'id', 1)
  t.same([isSlotVolume(data?.name ?? ''), data?.source], [false, '/skein-image/data/other'])
})
