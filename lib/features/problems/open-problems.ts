/**
 * Tracks a manager's open problems (the alerts in `skein status`) between checks. A problem that is no longer detected stays
 * listed as unknown until its resolution check finds that it has recovered or no longer applies. A notice is the stored record
 * that the webhook was told of a problem. Pure.
 */

import type { FoundProblem, ProblemContext, ProblemId, ProblemTopic } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  headOf,
  type ProblemOutcome,
  type ProblemResolution,
  type ResolutionCheck,
  unknownBecause,
  unknownMsMax,
} from '../../control/manager/problem-outcome.js'
import type { SentAlert } from '../../model/problem.js'
import { namespaceOf } from '../../model/tenants/namespace.js'
import type { Problem } from '../../protocol/contract/insight/problems.js'
import { type DatedProblem, dateProblems } from './list.js'

interface OpenProblem {
  readonly problem: DatedProblem
  readonly foundAtMs: number
  /** When one of its causes was last found too. */
  readonly explainedAtMs?: number | undefined
}

export class OpenProblems {
  readonly #open = new Map<string, OpenProblem>()
  readonly #ends = new Map<string, ProblemResolution>()
  readonly #endings: Record<ProblemTopic, ResolutionCheck>
  #sinceMs = new Map<string, number>()

  constructor(endings: Record<ProblemTopic, ResolutionCheck>) {
    this.#endings = endings
  }

  /** The ids of all problems of the last check, including those within their grace time. */
  seenIds(): Iterable<string> {
    return this.#sinceMs.keys()
  }

  /** How a problem has ended. This is kept only until the webhook has been told. */
  endOf(id: string): ProblemResolution | undefined {
    return this.#ends.get(id)
  }

  /** Returns the problems that are found now, and the earlier ones whose state is unknown. */
  update(context: ProblemContext, found: readonly FoundProblem[]): readonly DatedProblem[] {
    const notices = new Map(Array.from(context.view.notices(), (notice) => [notice.id, notice]))
    for (const [id, notice] of notices) if (!this.#open.has(id) && !this.#ends.has(id)) this.#inherit(context, notice)
    const cited = new Set(found.flatMap(({ causes = [] }) => causes))
    // A problem with `isOnlyCause` counts only while it explains another. One that is already open gets no new grace period.
    const relevant = found
      .filter(({ id, isOnlyCause }) => !isOnlyCause || cited.has(id))
      .map((each) => (this.#open.has(each.id) ? { ...each, graceMs: 0 } : each))
    const { problems, sinceMs } = dateProblems(relevant, this.#sinceMs, context.nowMs)
    this.#sinceMs = sinceMs
    const ids = new Set<string>(problems.map(({ id }) => id))
    for (const problem of problems) {
      const explainedAtMs = problem.causes?.some((id) => ids.has(id)) ? context.nowMs : this.#open.get(problem.id)?.explainedAtMs
      this.#open.set(problem.id, { problem, foundAtMs: context.nowMs, explainedAtMs })
    }
    const isAftermath = ({ id, causes, lingerMs = 0 }: DatedProblem): boolean =>
      !causes?.some((cause) => ids.has(cause)) && context.nowMs - (this.#open.get(id)?.explainedAtMs ?? -Infinity) < lingerMs
    const doubted = [...this.#open.values()].flatMap((open) =>
      sinceMs.has(open.problem.id) ? [] : this.#checkResolution(context, open),
    )
    for (const id of this.#ends.keys()) if (!notices.has(id) || this.#open.has(id)) this.#ends.delete(id)
    return [...problems, ...doubted].filter((problem) => !isAftermath(problem))
  }

  /**
   * Reopens a problem from its stored notice, for example after a change of leader. A notice does not distinguish the namespace
   * `default` from the cluster itself, so only a service's notice is shown in `default`.
   */
  #inherit({ view, nowMs }: ProblemContext, { id, kind, severity, title, sinceMs, namespace }: SentAlert): void {
    const service = view.service(headOf(id)[1])
    const problem: DatedProblem = {
      ...({ kind, severity } as Pick<Problem, 'kind' | 'severity'>),
      id: id as ProblemId,
      title,
      detail: '',
      remedy: "see the webhook's message about it",
      sinceMs,
      ...(service ? { scope: namespaceOf(service), service: service.id } : namespace && { scope: namespace }),
    }
    this.#open.set(id, { problem, foundAtMs: nowMs })
    this.#sinceMs.set(id, sinceMs)
  }

  #checkResolution(context: ProblemContext, open: OpenProblem): readonly DatedProblem[] {
    const { problem } = open
    const outcome = outcomeFor(context, open, this.#endings)
    if (outcome.is === 'unknown') {
      this.#sinceMs.set(problem.id, problem.sinceMs)
      return [{ ...problem, unknown: outcome.why, ...(outcome.cause && { causes: [outcome.cause] }) }]
    }
    this.#open.delete(problem.id)
    this.#ends.set(problem.id, outcome)
    return []
  }
}

function outcomeFor(
  context: ProblemContext,
  { problem, foundAtMs }: OpenProblem,
  endings: Record<ProblemTopic, ResolutionCheck>,
): ProblemOutcome {
  const [topic, subject] = headOf(problem.id)
  const absentMs = context.nowMs - foundAtMs
  if (!Object.hasOwn(endings, topic)) return closedBecause("the leader's release has no such check")
  const outcome = endings[topic as ProblemTopic](context, subject, problem.sinceMs)
  if (outcome.is === 'unknown' && absentMs >= unknownMsMax)
    return closedBecause(`nothing has been known for a day: ${outcome.why}`)
  // A problem that comes and goes must stay away for `relapseMs` before it counts as recovered.
  return outcome.is === 'recovered' && absentMs < (problem.relapseMs ?? 0)
    ? unknownBecause('it has not run for long enough yet')
    : outcome
}
