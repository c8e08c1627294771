import t from 'tap'
import { withInnerVolumes } from '../../lib/manager/volumes/seen-data.js'
import { resolveServiceSpec } from '../../lib/model/resolve-service.js'

function seen(source: string, declared: string, slots = [1]) {
  const mounts = [{ type: 'volume', source, target: '/lib/db/' } as const]
  const { resolved: spec } = resolveServiceSpec({ name: 'db', task: { image: 'db', mounts } })
  const users = slots.map((slot) => ({ service: 's', slot, spec, declared: [declared] }))
  const { places, warnings } = withInnerVolumes([{ source: 'rows-1' }], users)
  return [...(places[0]?.inner ?? []).map(({ slot, below }) => `${slot} ${below}`), ...warnings].join()
}

t.test("an image's VOLUME is copied with the mount around it, or is named", async (t) => {
  t.equal(seen('rows-1', '/lib/db'), '')
  t.equal(seen('rows-1', '/lib/db/data'), 's.1 data')
  t.equal(seen('rows-{{.Task.Slot}}', '/lib/db/data', [1, 2]), 's.1 data')
  t.match(seen('rows-1', '/lib/db/data', [1, 2]), /^db: the image's VOLUME \/lib\/db\/data is left out/)
  t.match(seen('rows-1', '/lib/db2'), /^db: the image's VOLUME \/lib\/db2 is left out/)
})
