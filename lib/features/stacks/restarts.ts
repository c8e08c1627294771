/** Lists the running services that a deploy restarts, each with its reasons. */

import type { Workflow } from '../../control/client/workflow.js'
import { dataPathsOf } from '../../model/data/storage-locations.js'
import { resolveServiceSpec } from '../../model/spec/resolve-service.js'
import { restartCausesOf } from '../../model/spec/restart-causes.js'
import type { PlannedRestart } from '../../protocol/contract/stacks.js'
import type { PreparedDeploy } from './deploy/prepare.js'

export function restartsOf({ services: { update, unchanged }, recreated, rebuilt }: PreparedDeploy): readonly PlannedRestart[] {
  return [...update, ...unchanged.map((current) => ({ current, spec: undefined }))].flatMap(({ current, spec }) => {
    const { name, running, job } = current
    if (running === 0 || job !== undefined) return []
    const causes = [
      ...(spec === undefined ? [] : restartCausesOf(current.spec, spec)),
      ...(recreated.includes(name) ? ['new containers were requested'] : []),
    ]
    const isBuilt = rebuilt.includes(current)
    if (causes.length === 0 && !isBuilt) return []
    return { service: name, causes, isBuilt, volumes: dataPathsOf(resolveServiceSpec(current.spec).resolved) }
  })
}

/** Adds the databases in an image's own VOLUME. Only the cluster knows of those. */
export async function restartsWithDatabases({ cluster, call }: Workflow, prepared: PreparedDeploy) {
  const restarts = restartsOf(prepared)
  const services = restarts.map(({ service }) => service)
  // The plan of a reboot lists them without measuring their size.
  const fates = services.length === 0 ? [] : await cluster.volumes.plan('reboot', { ...call, services }).catch(() => [])
  return restarts.map((restart) => {
    const paths = fates.flatMap(({ service, kind, target }) => (service === restart.service && kind === 'database' ? target : []))
    return { ...restart, volumes: [...new Set([...restart.volumes, ...paths])] }
  })
}
