/** Waits for all services of a stack at once, so that one failure does not hide another. */
import type { Service } from '../../api/types.js'
import { awaitedService, convergedText, followAll, type Outcome, throwFirstFailure } from '../progress.js'
import type { Session } from '../session.js'

type Named = Pick<Service, 'id' | 'name'>

export interface Goals {
  /** Services that must converge. */
  readonly services: readonly Named[]
  /** Removed services whose processes must end. */
  readonly removed: readonly Named[]
}

/**
 * Resolves with a line for each service once all run and all that were removed have ended. Ctrl-C ends the waiting and undoes nothing.
 * @throws {SkeinError} the first failure, once all are over and named: ERR_SKEIN_TASKS_EXHAUSTED, ERR_SKEIN_NOT_CONVERGED; ERR_SKEIN_ABORTED
 */
export async function waitForAll(session: Session, { services, removed }: Goals): Promise<readonly string[]> {
  const awaited = [
    ...services.map(awaitedService),
    ...removed.map(({ id, name }) => ({ name, goal: { type: 'removed' as const, service: id } })),
  ]
  const outcomes = await followAll(session, awaited)
  const lines = outcomes.flatMap((outcome, index) =>
    outcome.error === undefined ? [endText(outcome, awaited[index]?.goal.type === 'converged')] : [],
  )
  if (lines.length < outcomes.length) for (const line of lines) session.output.say(line)
  throwFirstFailure(session, outcomes)
  return lines
}

function endText(outcome: Outcome, isToRun: boolean): string {
  const { name, away } = outcome
  const notWaited = away.length === 0 ? '' : `; not waited for, since their nodes are down: ${away.join(', ')}`
  return `${isToRun ? convergedText(name, outcome) : `✔ ${name}: its processes have ended`}${notWaited}`
}
