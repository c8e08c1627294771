/** Converts a skein service to the JSON of `docker service inspect`. Pure. */

import { resolveMode } from '../../../model/spec/resolve-mode.js'
import type { Network } from '../../../protocol/contract/networks.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { metaOf } from '../meta.js'
import { showPublishedPort } from '../service-spec/network-fields.js'
import type { DockerSpec } from '../service-spec/shape.js'
import { withDefaults } from '../service-spec/translate.js'

/** A service with its translated specs. */
export interface TranslatedService {
  readonly service: Service
  readonly spec: DockerSpec
  readonly previous: DockerSpec | undefined
  /** The networks that its tasks join, also the implicit `default`. */
  readonly networks: readonly Network[]
}

/** @param address The IP address that leads to the service's tasks on each of its networks. */
export function presentService(
  { service, spec, previous, networks }: TranslatedService,
  { insertDefaults = false, status = false } = {},
  address?: string,
) {
  const published = (service.ports ?? []).filter((port) => port.published)
  return {
    ...metaOf(service),
    Spec: insertDefaults ? withDefaults(spec) : spec,
    PreviousSpec: hasPrevious(service) ? previous : undefined,
    Endpoint: {
      Spec: spec.EndpointSpec ?? {},
      Ports: published.length === 0 ? undefined : published.map(showPublishedPort),
      VirtualIPs: address === undefined ? undefined : networks.map(({ id }) => ({ NetworkID: id, Addr: `${address}/32` })),
    },
    UpdateStatus: updateStatusOf(service),
    ServiceStatus: status ? countsOf(service) : undefined,
    JobStatus: service.job && {
      JobIteration: { Index: service.specVersion - 1 },
      LastExecution: (service.job.runs?.[0]?.startedAt ?? service.updatedAt).toISOString(),
    },
  }
}

/** After an automatic rollback the previous spec is the one that has failed. Swarm forgets that spec. */
export function hasPrevious({ previous, rollout, updatedAt }: Service): boolean {
  return previous !== undefined && !(rollout?.rollback?.isAutomatic && rollout.startedAt >= updatedAt)
}

/** True if a waiting client would take the end of an earlier rollout for the outcome of its own deploy. A write clears the status. */
export function hasMisleadingStatus(service: Service): boolean {
  const state = updateStatusOf(service)?.State
  return state === 'rollback_completed' || (state === 'completed' && service.running < service.desired)
}

const messages: Readonly<Record<string, string>> = {
  updating: 'update in progress',
  completed: 'update completed',
  paused: 'update paused',
  rollback_started: 'manually requested rollback',
  rollback_paused: 'rollback paused',
  rollback_completed: 'rollback completed',
}

/** Swarm clears the status with every write. The docker command would take an earlier `completed` for the end of a scale. */
function updateStatusOf({ rollout, update, updatedAt }: Service) {
  // A `pending` rollout has no tasks to replace yet. `isDismissed`: the service was deployed or scaled after its rollback.
  if (rollout === undefined || update === undefined || rollout.phase === 'pending' || rollout.isDismissed) return undefined
  const { startedAt, endedAt, reason } = rollout
  if (endedAt !== undefined && endedAt < updatedAt) return undefined
  return {
    State: update.state,
    StartedAt: startedAt.toISOString(),
    CompletedAt: endedAt?.toISOString(),
    Message:
      rollout.rollback?.isAutomatic && endedAt === undefined
        ? `update rolled back: ${reason}`
        : [messages[update.state], reason].filter(Boolean).join(': '),
  }
}

function countsOf({ spec, running, desired, job }: Service) {
  if (job === undefined) return { RunningTasks: running, DesiredTasks: desired, CompletedTasks: 0 }
  const { isGlobal, job: size } = resolveMode(spec.mode)
  const DesiredTasks = isGlobal ? Math.max(0, desired - job.completed) : size?.parallel
  return { RunningTasks: running, DesiredTasks, CompletedTasks: job.completed }
}
