/** Waits for changed services and prints the result. */
import type { Service } from '../../api/types.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { awaitedService, convergedText, followAll, throwFirstFailure } from '../progress.js'
import type { Session } from '../session.js'
import { addressesOf, addressLines } from './addresses.js'

export interface WaitOptions {
  readonly detach?: boolean
}

/** Waits for all services unless `detach` is set. Prints one service as an object, several as a list. */
export async function waitFor(
  session: Session,
  services: readonly Service[],
  { detach = false }: WaitOptions,
): Promise<ExitCode> {
  const outcomes = detach ? [] : await followAll(session, services.map(awaitedService))
  const done = outcomes.filter(({ error }) => error === undefined)
  if (done.length < outcomes.length) for (const outcome of done) session.output.say(convergedText(outcome.name, outcome))
  throwFirstFailure(session, outcomes)
  const texts = services.map(({ name, desired }, index) => {
    const outcome = outcomes[index]
    return outcome === undefined ? `${name} is to run ${desired}` : convergedText(name, outcome)
  })
  const addresses = await Promise.all(services.map((service) => addressesOf(session, service)))
  texts.push(...services.flatMap(({ name }, index) => addressLines(name, addresses[index] ?? [])))
  const values = services.map((service, index) => {
    const outcome = outcomes[index]
    if (outcome === undefined) return { ...service, converged: false }
    const { running, desired, tookMs, away } = outcome
    return {
      ...service,
      running,
      desired,
      tookMs,
      converged: true,
      ...(away.length > 0 && { away }),
      ...(service.ports?.length && { addresses: addresses[index] }),
    }
  })
  const ids = services.map(({ id }) => id)
  const value = values.length === 1 ? (values[0] as object) : { items: values }
  session.output.value(value, texts, ids)
  return exitCodes.done
}
