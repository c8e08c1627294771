/**
 * The client side of `cluster.rebuild`: disaster recovery, which restores volumes from an off-site backup. A rehearsal is a test
 * restore, whose services stay paused until they are started.
 */
import type { ClientDeps } from '../../control/client/calls.js'
import { refOf } from '../../model/service-ref.js'
import { signalOf } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'

export function rebuildClient(deps: ClientDeps): Pick<Cluster, 'rebuild'> {
  const { call } = deps
  return {
    rebuild: {
      status: (o) => call('rebuild.status', {}, o),
      restoreVolumes: async (o) => (await import('./restore-volumes.js')).restoreVolumes(deps, o),
      restoreVolume: async (name, source, o) => (await import('./restore-volume.js')).restoreVolume(deps, name, source, o),
      async start(service, o) {
        const status = await call('rebuild.status', {}, { ...signalOf(o), deadlineMs: o?.deadlineMs }, { name: 'rebuild.start' })
        if (status?.warning !== undefined) deps.warn(o, 'backup', status.warning)
        await call('rebuild.start', { service: refOf(service ?? '') }, o)
      },
      endRehearsal: async (o) => void (await call('rebuild.start', {}, o, { name: 'rebuild.endRehearsal' })),
    },
  }
}
