/**
 * Retries the start of a container after a concurrent `docker system prune`. A prune removes a container that has not started
 * yet, and possibly its networks and its image too.
 */
import type Dockerode from 'dockerode'
import { SkeinError } from '../../../base/errors.js'
import { retry } from '../../../base/retry.js'
import { type Engine, statusOf } from './engine.js'

/** One prune removes containers, networks and images in turn, so it can hit the same task several times. */
const retriesMax = 5

/**
 * Repeats a step on the way to a container's start, if it has failed because something was removed from the engine.
 * @param container Has the id of the step's latest container, if there is one.
 */
export function retryIfPruned<T>(
  engine: Engine,
  container: { readonly id: string | undefined },
  step: (attempt: 'first' | 'again') => Promise<T>,
): Promise<T> {
  let attempts = 0
  return retry(
    () => step(attempts++ === 0 ? 'first' : 'again'),
    async (error, retries) => {
      // After a timeout or a lost connection, the container may have run.
      if (retries >= retriesMax || error instanceof SkeinError) throw error
      if (statusOf(error) !== 404 && !(await isRemoved(engine, container.id))) throw error
    },
  )
}

async function isRemoved(engine: Engine, id: string | undefined): Promise<boolean> {
  if (id === undefined) return false
  return await engine.read<Dockerode.ContainerInspectInfo>(`/containers/${id}/json`).then(
    ({ State }) => State.Status === 'removing' || State.Dead,
    (error: unknown) => statusOf(error) === 404,
  )
}
