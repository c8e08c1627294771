/** Collects a manager's RPC handlers for the core resources, such as services and nodes, into one table by method name. */

import type { AnyMethod } from '../../../protocol/contract/control.js'
import { accessHandlers } from './access.js'
import { auditHandlers } from './audit.js'
import { clusterHandlers } from './cluster.js'
import type { ControlDeps } from './deps.js'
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
import { containerHandlers } from './task-containers.js'
import { taskHandlers } from './tasks.js'
import { watch } from './watch.js'
import { type CommandWriter, writerOf } from './writer.js'

/** The handlers of all methods that the core leaves to the features. */
export type FeatureHandlers = Handlers<Exclude<AnyMethod, keyof ReturnType<typeof coreHandlers>>>

export function coreHandlers(deps: ControlDeps) {
  const { store } = deps
  const view = () => store.view()
  const writer = writerOf(store)
  // Returns a test for nodes that are unresponsive while no leader can record that.
  const silence = () => deps.features().offers.unrecordedSilence()
  const servicesOver = (submit: CommandWriter['submit']) => serviceHandlers(deps, { ...writer, submit })
  return {
    ...accessHandlers(deps, writer),
    ...clusterHandlers(deps, writer),
    ...nodeHandlers(deps, writer),
    ...servicesOver(writer.submit),
    ...ensureHandler(deps, writer.submit, servicesOver),
    ...auditHandlers(view, writer),
    ...eventHandlers(view),
    ...rolloutHandlers(deps, writer),
    ...taskHandlers(deps, silence),
    ...payloadHandlers(deps, writer),
    ...networkHandlers(deps, writer),
    ...containerHandlers(deps),
    ...singleHandlers(deps),
  }
}

function singleHandlers(deps: ControlDeps): Handlers<'watch' | 'logs' | 'tasks.addresses' | 'tasks.exec' | 'tasks.stats'> {
  return {
    watch: (params, context) => watch(deps, params, context),
    logs: (params, context) => logs(deps, params, context),
    'tasks.addresses': (params, context) => taskAddresses(deps, params, context),
    'tasks.exec': (params, context) => accessTask(deps, params, context),
    'tasks.stats': (params, context) => accessTask(deps, params, context),
  }
}
