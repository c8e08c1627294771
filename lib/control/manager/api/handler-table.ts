/** The handlers of the core's verbs, collected from one file per noun. */

import type { AnyVerb } from '../../../protocol/contract/control.js'
import { accessHandlers } from './access.js'
import { auditHandlers } from './audit.js'
import { clusterHandlers } from './cluster.js'
import { ensureHandler } from './ensure.js'
import { eventHandlers } from './events.js'
import type { Handlers } from './handlers.js'
import { logs } from './logs/logs.js'
import { networkHandlers } from './networks.js'
import { nodeHandlers } from './nodes.js'
import { payloadHandlers } from './payloads.js'
import { rolloutHandlers } from './rollouts.js'
import { serviceHandlers } from './services.js'
import { accessTask } from './task-access.js'
import { taskAddresses } from './task-addresses.js'
import { taskContainers } from './task-containers.js'
import { taskHandlers } from './tasks.js'
import { watch } from './watch.js'
import type { ControlWorld } from './world.js'
import { type Writer, writerOf } from './writer.js'

/** The handlers of all verbs that the core leaves to the features. */
export type FeatureHandlers = Handlers<Exclude<AnyVerb, keyof ReturnType<typeof coreHandlers>>>

export function coreHandlers(world: ControlWorld) {
  const { store } = world
  const view = () => store.view()
  const writer = writerOf(store)
  const silence = () => world.features().offers.unrecordedSilence()
  const servicesOver = (submit: Writer['submit']) => serviceHandlers(world, { ...writer, submit })
  return {
    ...accessHandlers(world, writer),
    ...clusterHandlers(world, writer),
    ...nodeHandlers(world, writer),
    ...servicesOver(writer.submit),
    ...ensureHandler(world, writer.submit, servicesOver),
    ...auditHandlers(view, writer),
    ...eventHandlers(view),
    ...rolloutHandlers(world, writer),
    ...taskHandlers(world, silence),
    ...payloadHandlers(world, writer),
    ...networkHandlers(world, writer),
    ...singleHandlers(world),
  }
}

function singleHandlers(
  world: ControlWorld,
): Handlers<'watch' | 'logs' | 'tasks.addresses' | 'tasks.containers' | 'tasks.exec' | 'tasks.stats'> {
  return {
    watch: (params, context) => watch(world, params, context),
    logs: (params, context) => logs(world, params, context),
    'tasks.addresses': (params, context) => taskAddresses(world, params, context),
    'tasks.containers': (params, context) => taskContainers(world, params, context),
    'tasks.exec': (params, context) => accessTask(world, params, context),
    'tasks.stats': (params, context) => accessTask(world, params, context),
  }
}
