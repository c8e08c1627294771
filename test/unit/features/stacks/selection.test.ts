/**
 * Tests that deploying only some services of a stack is rejected if they would take a route, port or volume from a service that
 * is left out.
 */
import t from 'tap'
import { rejectConflicts } from '../../../../lib/features/stacks/deploy/selection.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'

const specOf = (key: string, { task = {}, ...more }: { task?: object }): ServiceSpec => ({
  name: `shop_${key}`,
  labels: { [stackLabel]: 'shop' },
  task: { image: 'app', ...task },
  ...more,
})
const route = { routes: [{ host: 'shop.test', port: 80 }] }
const port = { ports: ['8080:80'] }
const volume = { task: { mounts: [{ type: 'volume', source: 'shop_data', target: '/data' }] } }

/**
 * Only the service `new` is deployed, with `wanted`. The service `old` is running with `claimed`, and the stack file now gives it
 * `retained`.
 */
for (const [title, wanted, claimed, retained, rejection] of [
  ['a route', route, route, {}, /shop_new would take a route or port from shop_old.*deploy old too/],
  ['a port', port, port, {}, /a route or port/],
  ['a volume', volume, volume, {}, /the volume shop_data/],
  ['a volume that the files share', volume, volume, volume, undefined],
  ['nothing in common', route, port, {}, undefined],
] as const)
  t.test(title, async (t) => {
    const current = [{ name: 'shop_old', spec: specOf('old', claimed as object) }] as never
    const check = () =>
      rejectConflicts(
        { name: 'shop', mode: 'swarm' },
        [specOf('new', wanted as object)],
        [specOf('old', retained as object)],
        current,
      )
    if (rejection === undefined) t.doesNotThrow(check)
    else t.throws(check, rejection)
  })
