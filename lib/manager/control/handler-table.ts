/** The handlers of the core's verbs, collected from one file per noun. */

import type { AnyVerb } from '../../contract/control.js'
import { checkHosts } from '../engines/check-hosts.js'
import { accessHandlers } from './access.js'
import { auditHandlers } from './audit.js'
import { clusterHandlers } from './cluster.js'
import { ensureHandler } from './ensure.js'
import { eventHandlers } from './events.js'
import type { Handlers } from './handlers.js'
import { logs } from './logs.js'
import { networkHandlers } from './networks.js'
import { nodeHandlers } from './nodes.js'
import { payloadHandlers } from './payloads.js'
import { rolloutHandlers } from './rollouts.js'
import { serviceHandlers } from './services.js'
import { accessTask } from './task-access.js'
import { taskAddresses } from './task-addresses.js'
import { taskHandlers } from './tasks.js'
import { watch } from './watch.js'
import type { ControlWorld } from './world.js'
import { type Writer, writerOf } from './writer.js'

/** The handlers of all verbs that the core leaves to the features. */
export type FeatureHandlers = Handlers<Exclude<AnyVerb, keyof ReturnType<typeof coreHandlers>>>

export function coreHandlers(world: ControlWorld) {
  const { store } = world
  const view = () => store.view()
  const { submit, once } = writerOf(store)
  const silence = () => world.features().offers.unrecordedSilence()
  const servicesOver = (submit: Writer['submit']) => serviceHandlers(world, { submit, once })
  return {
    ...accessHandlers(world, { submit, once }),
    ...clusterHandlers(world, { submit, once }),
    ...nodeHandlers({
      clock: world.clock,
      store,
      facts: () => ({ ...world, isSilent: silence() }),
      survey: world.survey,
      checkHosts: (ref, context) => checkHosts(world, ref, context),
      term: () => world.term(),
      checkRemovable: (record) => world.checkRemovable(record),
      checkDemotable: (record) => world.checkDemotable(record),
      submit,
      once,
    }),
    ...servicesOver(submit),
    ...ensureHandler(world, submit, servicesOver),
    ...auditHandlers(view, { submit, once }),
    ...eventHandlers(view),
    ...rolloutHandlers(world, { submit, once }),
    ...taskHandlers(world, silence),
    ...payloadHandlers({
      open: (secret) => world.openSecret(secret),
      view,
      submit,
      once,
      seal: (id, data) => world.sealSecret(id, data),
    }),
    ...networkHandlers({ view, submit, once }),
    ...singleHandlers(world),
  }
}

function singleHandlers(world: ControlWorld): Handlers<'watch' | 'logs' | 'tasks.addresses' | 'tasks.exec' | 'tasks.stats'> {
  return {
    watch: (params, context) => watch(world, params, context),
    logs: (params, context) => logs(world, params, context),
    'tasks.addresses': (params, context) => taskAddresses(world, params, context),
    'tasks.exec': (params, context) => accessTask(world, params, context),
    'tasks.stats': (params, context) => accessTask(world, params, context),
  }
}
