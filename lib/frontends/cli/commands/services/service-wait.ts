/** Waits for changed services and prints the result. */
import type { Service } from '../../../../protocol/contract/service-state.js'
import type { ServiceOutcome, ServiceWaitEvent, ServiceWaitOptions } from '../../../../protocol/contract/waiting.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { progressOptions, reachedText } from '../../print/progress.js'
import { addressLines, failureWith } from '../../print/service-outcomes.js'
import type { CliSession } from '../../session.js'

export interface WaitFlags {
  readonly detach?: boolean
}

/**
 * What was done to the services, which decides what the wait covers. A `scale` does not wait for a paused rollout, a `restart`
 * waits for a scheduled job's run, and a `stop` waits for the tasks to exit. `nothing` follows any rollout under way.
 */
export type AwaitedChange = NonNullable<ServiceWaitOptions['after']>

/** Waits for all services unless `detach` is set. Prints their final state: one service as an object, several as a list. */
export async function waitFor(
  session: CliSession,
  changed: readonly Service[],
  { detach = false }: WaitFlags,
  kind: AwaitedChange = 'deploy',
): Promise<ExitCode> {
  const { services } = await session.cluster()
  // A service that is named twice is shown once.
  const latest = [...new Map(changed.map((service) => [service.name, service])).values()]
  const outcomes = detach ? latest.map((service) => ({ service, waited: undefined })) : await showWait(session, changed, kind)
  const addresses = await Promise.all(outcomes.map(({ service }) => services.addresses(service, session.call)))
  const texts = [
    ...changed.flatMap(({ name, running, desired, stopped, job }) => {
      if (stopped) return `${name} stays stopped; the count applies when it is started`
      if (!detach) return []
      if (job !== undefined) return `${name} runs in the background`
      return running === desired ? `${name} is updated in the background` : `${name} is scaling to ${desired}`
    }),
    ...outcomes.flatMap(({ waited }) => (waited ? reachedText(waited) : [])),
    ...outcomes.flatMap(({ service }, index) => addressLines(service, addresses[index] ?? [])),
  ]
  const values = outcomes.map(({ service, waited }, index) => {
    if (waited === undefined) return { ...service, converged: false }
    // `away` names the tasks that should stop but whose nodes are down. `unplaced` says why replicas could not be scheduled.
    const { running, desired, tookMs, away, unplaced } = waited
    return {
      ...service,
      running,
      desired,
      tookMs,
      converged: true,
      ...(away.length > 0 && { away }),
      ...(unplaced.length > 0 && { unplaced }),
      ...(service.ports?.length && { addresses: addresses[index] }),
    }
  })
  const ids = outcomes.map(({ service }) => service.id)
  const value = changed.length === 1 ? (values[0] as object) : { items: values }
  session.output.value(value, texts, ids)
  return exitCodes.done
}

/** Waits, showing progress on stderr. After a failure, the JSON output includes each service's outcome along with the error. */
export async function showWait(
  session: CliSession,
  changed: readonly Service[],
  after: AwaitedChange,
): Promise<readonly ServiceOutcome[]> {
  const { services } = await session.cluster()
  const call = progressOptions(session)
  let outcomes: readonly ServiceOutcome[] = []
  const onProgress = (event: ServiceWaitEvent): void => {
    if (event.type === 'failed') outcomes = event.services
    else call.onProgress(event)
  }
  return await services.wait(changed, { ...call, after, onProgress }).catch((error: unknown) => {
    throw failureWith(session, error, outcomes)
  })
}
