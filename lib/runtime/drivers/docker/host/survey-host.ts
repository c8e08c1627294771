/** Tells a deploy which machine an engine runs on, and which networks other tools have created there. */
import type Dockerode from 'dockerode'
import { machineId } from '../../../../base/machine-id.js'
import type { EngineCalls } from '../../engine-store.js'
import type { Engine } from '../engine.js'
import { engineIdentityOf } from '../inspect-data.js'
import { dockerLabels } from '../labels.js'

export async function surveyHost(engine: Engine, signal: AbortSignal): Promise<EngineCalls['surveyHost'][1]> {
  const [listed, info] = await Promise.all([
    engine.read<Dockerode.NetworkInspectInfo[]>('/networks', { signal }),
    engineIdentityOf(engine, signal),
  ])
  const joinable = listed.filter(
    ({ Labels, Scope, Attachable }) => !Labels?.[dockerLabels.node] && (Scope !== 'swarm' || Attachable),
  )
  // A peer in a container has another host name than its engine.
  return { machines: [machineId(), machineId(info.Name)], networks: joinable.map(({ Name }) => Name) }
}
