/** The handler of every control verb, collected from one file per noun. */

import type { Verb } from '../../contract/control.js'
import { prepareSpec } from '../engines/prepare-spec.js'
import { clusterVerbs } from './cluster-verbs.js'
import { ensureVerb } from './ensure-verb.js'
import { eventVerbs } from './event-verbs.js'
import { httpVerbs } from './http-verbs.js'
import { imageVerbs } from './image-verbs.js'
import { kvVerbs } from './kv-verbs.js'
import { leaseVerbs } from './lease-verbs.js'
import { machineVerbs } from './machine-verbs.js'
import { networkVerbs } from './network-verbs.js'
import { nodeVerbs } from './node-verbs.js'
import { payloadVerbs } from './payload-verbs.js'
import { rolloutVerbs } from './rollout-verbs.js'
import { serviceVerbs } from './service-verbs.js'
import { taskVerbs } from './task-verbs.js'
import { topicVerbs } from './topic-verbs.js'
import { volumeVerbs } from './volume-verbs.js'
import type { ControlWorld } from './world.js'
import { type Handlers, type Writer, writerOf } from './writer.js'

export function verbTable(world: ControlWorld): Handlers<Verb> {
  const { store } = world
  const view = () => store.view()
  const { submit, once } = writerOf(store)
  const servicesOver = (submit: Writer['submit']) =>
    serviceVerbs({
      prepare: (id, spec, head) => prepareSpec(world, id, spec, head),
      store,
      submit,
      once,
      endpoints: (id) => world.endpoints(id),
    })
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
    ...servicesOver(submit),
    ...ensureVerb(world, submit, servicesOver),
    ...topicVerbs(world),
    ...httpVerbs(world),
    ...eventVerbs(view),
    ...leaseVerbs(world, { submit }),
    ...rolloutVerbs(world, { submit, once }),
    ...taskVerbs(view, world),
    ...payloadVerbs({
      open: (secret) => world.openSecret(secret),
      view,
      submit,
      once,
      seal: (id, data) => world.sealSecret(id, data),
    }),
    ...imageVerbs(world, { submit, once }),
    ...volumeVerbs(world, { submit, once }),
    ...networkVerbs({ view, submit, once }),
    ...kvVerbs(store, { submit, once }),
    ...machineVerbs(world, { submit, once }),
  }
}
