import type { ClientWorld } from '../../control/client/calls.js'
import type { Cluster } from '../../protocol/contract/cluster.js'

export function rebuildClient(world: ClientWorld): Pick<Cluster, 'rebuild'> {
  const { call } = world
  return {
    rebuild: {
      status: (o) => call('rebuild.status', {}, o),
      restoreVolumes: async (o) => (await import('./restore-volumes.js')).restoreVolumes(world, o),
      restoreVolume: async (name, source, o) => (await import('./restore-volume.js')).restoreVolume(world, name, source, o),
      start: async (service, o) => void (await call('rebuild.start', { service: service ?? '' }, o)),
      endRehearsal: async (o) => void (await call('rebuild.start', {}, o, { name: 'rebuild.endRehearsal' })),
    },
  }
}
