/** The handler of every control verb, collected from one file per noun. */

import type { AnyVerb } from '../../contract/control.js'
import { checkHosts } from '../engines/check-hosts.js'
import { prepareSpec } from '../engines/prepare-spec.js'
import { purgeHandlers } from '../namespaces/purge-handlers.js'
import { accessHandlers } from './access.js'
import { auditHandlers } from './audit.js'
import { backup } from './backup.js'
import { blobHandlers } from './blobs.js'
import { certificateHandlers } from './certificates.js'
import { clusterHandlers } from './cluster.js'
import { ensureHandler } from './ensure.js'
import { eventHandlers } from './events.js'
import type { Handlers } from './handlers.js'
import { imageHandlers } from './images.js'
import { kvHandlers } from './kv.js'
import { leaseHandlers } from './leases.js'
import { logs } from './logs.js'
import { machineHandlers } from './machines.js'
import { namespaceHandlers } from './namespaces.js'
import { networkHandlers } from './networks.js'
import { nodeHandlers } from './nodes.js'
import { payloadHandlers } from './payloads.js'
import { problemHandlers } from './problems.js'
import { queueHandlers } from './queues.js'
import { releaseHandlers } from './releases.js'
import { rolloutHandlers } from './rollouts.js'
import { routeHandlers } from './routes.js'
import { serviceHandlers } from './services.js'
import { storedImageHandlers } from './stored-images.js'
import { accessTask } from './task-access.js'
import { taskAddresses } from './task-addresses.js'
import { taskHandlers } from './tasks.js'
import { topicHandlers } from './topics.js'
import { transferHandlers } from './transfers.js'
import { usageHandlers } from './usage.js'
import { refuseUnboundVolumes, volumeHandlers } from './volumes.js'
import { watch } from './watch.js'
import type { ControlWorld } from './world.js'
import { type Writer, writerOf } from './writer.js'

export function handlerTable(world: ControlWorld): Handlers<AnyVerb> {
  const { store } = world
  const view = () => store.view()
  const { submit, once } = writerOf(store)
  const silence = () => world.lookout().desk.unrecordedSilence()
  const servicesOver = (submit: Writer['submit']) =>
    serviceHandlers({
      trafficOf: world.trafficOf,
      silence,
      prepare: (id, spec, context) => prepareSpec(world, id, spec, context),
      store,
      submit,
      once,
      endpoints: (id) => world.endpoints(id),
    })
  const volumes = volumeHandlers(world, { submit, once })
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
    ...topicHandlers(world),
    ...problemHandlers(world, { submit, once }),
    ...routeHandlers(world),
    ...certificateHandlers(world),
    ...auditHandlers(view, { submit, once }),
    ...eventHandlers(view),
    ...leaseHandlers(world, { submit }),
    ...queueHandlers(world),
    ...rolloutHandlers(world, { submit, once }),
    ...releaseHandlers(world, { submit, once }),
    ...taskHandlers(view, world, silence),
    ...payloadHandlers({
      open: (secret) => world.openSecret(secret),
      view,
      submit,
      once,
      seal: (id, data) => world.sealSecret(id, data),
    }),
    ...blobHandlers(world, { submit, once }),
    ...imageHandlers(world, { submit, once }),
    ...storedImageHandlers(world, { submit, once }),
    ...transferHandlers(world, { submit, once }),
    ...usageHandlers(world),
    ...volumes,
    ...namespaceHandlers(view, { submit, once }, (name) => refuseUnboundVolumes(world, name), world.engines),
    ...networkHandlers({ view, submit, once }),
    ...purgeHandlers(store, { submit, once }, volumes),
    ...kvHandlers(store, { submit, once }),
    ...machineHandlers(world, { submit, once }),
    watch: (params, context) => watch(world, params, context),
    logs: (params, context) => logs(world, params, context),
    backup: (key, { signal }) => backup(world, key, signal),
    'tasks.addresses': (params, context) => taskAddresses(world, params, context),
    'tasks.exec': (params, context) => accessTask(world, params, context),
    'tasks.stats': (params, context) => accessTask(world, params, context),
  }
}
