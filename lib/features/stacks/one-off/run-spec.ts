/** Derives the spec of a one-off job from a service, for `stacks.run`, the equivalent of `docker compose run`. */

import { oneOffSpec } from '../../../model/spec/one-off.js'
import type { Service, ServiceSpec } from '../../../model/spec/service.js'
import type { StackRunSettings } from '../../../protocol/contract/jobs.js'

/** @param command Empty to use the service's own command. As in Compose, overriding the entrypoint drops that default. */
export function runSpecOf(
  service: Pick<Service, 'id' | 'spec'>,
  command: readonly string[],
  { dependencies = true, env, entrypoint, user, workingDir }: StackRunSettings,
): ServiceSpec {
  const { dependsOn, task: own } = service.spec
  const job = oneOffSpec(service, command.length > 0 || entrypoint !== undefined ? command : (own.command ?? []), env)
  const container = { ...job.task.container, ...(entrypoint && { entrypoint }), ...(user !== undefined && { user }) }
  return {
    ...job,
    // The job then waits for the same conditions as the service, such as a healthy database.
    ...(dependencies && dependsOn && { dependsOn }),
    task: {
      ...job.task,
      ...(Object.keys(container).length > 0 && { container }),
      ...(workingDir !== undefined && { workingDir }),
    },
  }
}
