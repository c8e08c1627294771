/** Waits for changed services and prints the result. */
import { type ChangeKind, goalAfter } from '../../client/follow/goals.js'
import { addressesOf, addressLines } from '../../client/waiting/addresses.js'
import { sayImageVolumes } from '../../client/waiting/image-volumes.js'
import { ServiceOutcomes } from '../../client/waiting/service-outcomes.js'
import { sayUnreachableNames } from '../../client/waiting/unreachable-names.js'
import type { Service } from '../../contract/service-state.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import type { Session } from '../session.js'

export interface WaitOptions {
  readonly detach?: boolean
}

/** Waits for all services unless `detach` is set. Prints their final state: one service as an object, several as a list. */
export async function waitFor(
  session: Session,
  changed: readonly Service[],
  { detach = false }: WaitOptions,
  kind: ChangeKind = 'deploy',
): Promise<ExitCode> {
  const outcomes = new ServiceOutcomes(session)
  for (const service of changed) outcomes.add(service)
  // This note may explain a failure, and must not replace its error.
  const sayNames = () => sayUnreachableNames(session, changed).catch(() => undefined)
  const texts = detach
    ? changed.map(({ name, desired }) => `${name} is to run ${desired}`)
    : [...(await outcomes.reporting(() => outcomes.wait((service) => goalAfter(kind, service)).finally(sayNames)))]
  const { services } = outcomes
  // The note must not turn a finished change into a failure.
  if (!detach) await sayImageVolumes(session, services).catch(() => undefined)
  const addresses = await Promise.all(services.map((service) => addressesOf(session, service)))
  texts.push(...services.flatMap(({ name }, index) => addressLines(name, addresses[index] ?? [])))
  const values = services.map((service, index) => {
    const outcome = outcomes.outcomeOf(service.name)
    if (outcome === undefined) return { ...service, converged: false }
    const { running, desired, tookMs, away, unplaced } = outcome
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
  const ids = services.map(({ id }) => id)
  const value = changed.length === 1 ? (values[0] as object) : { items: values }
  session.output.value(value, texts, ids)
  return exitCodes.done
}
