/** Looks up a service's health in the list of problems (the alerts in `skein status`), for `doctor` and `skein service ps`. */

import { SkeinError } from '../../base/errors.js'
import type { Problem, ProblemList } from '../../protocol/contract/insight/problems.js'

/** The service's own problems, and those that it suffers from. A missed snapshot says nothing about its health. */
export function problemsOfService(problems: readonly Problem[], id: string): readonly Problem[] {
  return problems.filter(({ kind, service, affects }) => kind !== 'copies' && (service === id || affects?.includes(id)))
}

/** For commands that must also work without the list. */
export async function problemsIfKnown(list: Promise<ProblemList>): Promise<readonly Problem[]> {
  try {
    return (await list).items
  } catch (error) {
    if (error instanceof SkeinError && error.code !== 'ERR_SKEIN_ABORTED') return []
    throw error
  }
}
