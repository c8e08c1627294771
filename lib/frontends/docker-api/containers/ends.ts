/**
 * The Docker API routes that wait for a container to exit and that remove it. Terraform calls both after removing a service.
 * Containers are tasks of services, so a removal is always refused.
 */
import { pause } from '../../../base/pause.js'
import { retryClassOf } from '../../../base/retry.js'
import { isTerminal } from '../../../model/tasks/task.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { badRequest, DockerError, unsupported } from '../errors.js'
import { type ApiRoute, type DockerApiDeps, route, stream } from '../route.js'
import { type ContainerFinder, undefinedIfNotFound } from './finder.js'

/** A shorter time costs the leader more reads. A longer time delays the response. */
const pollMs = 250

export function endRoutes(deps: DockerApiDeps, finder: ContainerFinder): readonly ApiRoute[] {
  return [
    route('POST /containers/{id}/wait', async (request) => {
      const condition = request.query.text('condition') || 'not-running'
      if (!['not-running', 'next-exit', 'removed'].includes(condition)) throw badRequest(`invalid condition: "${condition}"`)
      const { task } = await finder.find(request)
      return stream('application/json', waitForExit(deps, task, condition, request.signal))
    }),
    route('DELETE /containers/{id}', async (request) => {
      const { id, task, service } = await finder.find(request)
      if (service === undefined || task.desired === 'remove')
        throw new DockerError(409, `removal of container ${id} is already in progress`)
      throw unsupported('removing single containers', 'use `skein service restart`, `skein service scale` or `skein service rm`')
    }),
  ]
}

async function* waitForExit(
  { cluster, clock }: DockerApiDeps,
  task: Task,
  condition: string,
  signal: AbortSignal,
): AsyncGenerator<string> {
  let last = task
  while (condition === 'removed' || !isTerminal(last.observed)) {
    await pause(clock, pollMs, signal)
    if (signal.aborted) return
    // Ignore retryable errors, so that the wait survives a leader election.
    const now = await cluster.tasks
      .get(task.id, { signal })
      .catch((error: unknown) => (retryClassOf(error) ? last : undefinedIfNotFound(error)))
    if (now === undefined) break
    last = now
  }
  // A task that was lost or removed before it reported a code must not look like a success.
  yield `${JSON.stringify({ StatusCode: last.exitCode ?? (last.observed === 'complete' ? 0 : 137) })}\n`
}
