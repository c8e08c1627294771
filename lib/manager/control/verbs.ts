/** The handler of every control verb, collected from one file per noun. */
import type { Verb } from '../../api/control.js'
import { clusterVerbs } from './cluster-verbs.js'
import { kvVerbs } from './kv-verbs.js'
import { networkVerbs } from './network-verbs.js'
import { nodeVerbs } from './node-verbs.js'
import { payloadVerbs } from './payload-verbs.js'
import { serviceVerbs } from './service-verbs.js'
import { taskVerbs } from './task-verbs.js'
import type { ControlWorld } from './world.js'
import { type Handlers, writerOf } from './writer.js'

export function verbTable(world: ControlWorld): Handlers<Verb> {
  const { store } = world
  const view = () => store.view()
  const { submit, once } = writerOf(store)
  return {
    ...clusterVerbs(world, { submit, once }),
    ...nodeVerbs({
      clock: world.clock,
      store,
      facts: world,
      term: () => world.term(),
      checkRemovable: (record) => world.checkRemovable(record),
      checkDemotable: (record) => world.checkDemotable(record),
      submit,
      once,
    }),
    ...serviceVerbs({ store, submit, once, endpoints: (id) => world.endpoints(id) }),
    ...taskVerbs(view, world),
    ...payloadVerbs({
      open: (secret) => world.openSecret(secret),
      view,
      submit,
      once,
      seal: (id, data) => world.sealSecret(id, data),
    }),
    ...networkVerbs({ view, submit, once }),
    ...kvVerbs(store, { submit, once }),
  }
}
