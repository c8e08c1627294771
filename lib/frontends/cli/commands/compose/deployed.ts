/** Matches the services in a project's Compose files with those deployed in the cluster, for the `skein compose` commands. */

import { isOneOff } from '../../../../model/spec/one-off.js'
import { membersNamed } from '../../../../model/stacks/members.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import type { Service } from '../../../../protocol/contract/service-state.js'
import type { CliSession } from '../../session.js'
import { outlineProject } from './project.js'

/**
 * @param refs The services on the command line.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND if one of them is neither in the files nor deployed
 */
export async function readDeployed(session: CliSession, refs: readonly string[]) {
  const { stack, files } = await outlineProject(session, refs)
  const list = await (await session.cluster()).services.list({ labels: { [stackLabel]: stack } }, session.call)
  const services = list.items.filter(({ spec }) => !isOneOff(spec))
  const deployed = services.map(({ name }) => name)
  const active = files?.services.map(({ name }) => name) ?? deployed
  const named = refs.length === 0 ? active : membersNamed(stack, refs, [...new Set([...active, ...deployed])])
  return {
    stack,
    /** Undefined if only `-p` names the project. */
    files,
    services,
    /** The named services, or else those of the active profiles. They need not be deployed. */
    named,
    /** The named services that are deployed, or else all. */
    selected: services.filter(({ name }) => refs.length === 0 || named.includes(name)),
    // The deployed services that the files no longer define. Those of inactive profiles (`leftOut`) do not count.
    orphans: deployed.filter((name) => !active.includes(name) && !files?.leftOut.includes(name)),
    version: list.version,
    stale: list.stale,
  }
}

/** True for a service that Compose would list as exited. */
export function hasEnded({ stopped, running, desired, completed = 0, job }: Service): boolean {
  if (stopped !== undefined) return true
  return (
    running === 0 &&
    (job === undefined ? completed >= desired && desired > 0 : job.state === 'succeeded' || job.state === 'failed')
  )
}
