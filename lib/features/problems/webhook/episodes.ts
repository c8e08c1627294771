/**
 * Debounces the alert webhook: decides when it is told that a problem has begun or ended. A notice is the stored record that a
 * beginning was delivered. Pure.
 *
 * An episode begins once its problem has been present for `beginMs` in total, and ends once the problem has been absent for a
 * hold time. The hold time doubles with each return of the problem, so a flapping problem soon becomes one long episode.
 */

import type { SentAlert } from '../../../model/problem.js'
import type { Problem } from '../../../protocol/contract/insight/problems.js'

export const episodeTimes = {
  /** Longer than a restart of a task or an election, which need nobody's attention. */
  beginMs: 10_000,
  holdMs: 10_000,
  holdMsMax: 600_000,
  /** A problem that stays away this long has stopped flapping. */
  stableMs: 1_800_000,
  /** A new leader must learn again what its predecessor knew, such as the errors of routes, before absence means anything. */
  warmUpMs: 20_000,
  /** An episode that is over, and whose beginning could not be delivered, is dropped after this time. */
  undeliveredMs: 3_600_000,
} as const

/** Bounds the memory while the receiver is down, and the notices in the store. Further problems wait for a place. */
export const episodesMax = 2_000
const changesMax = 50

export type EpisodeChange =
  | { readonly type: 'began'; readonly problem: Problem }
  | { readonly type: 'ended'; readonly notice: SentAlert; readonly absentForMs: number; readonly reason?: string | undefined }

interface Episode {
  /** Undefined for a notice of an earlier leader, until the problem is seen. */
  problem: Problem | undefined
  presentMs: number
  /** How long the problem has been critical since it last was a warning. */
  criticalMs?: number
  lastSeenMs: number
}

export class ProblemEpisodes {
  readonly #open = new Map<string, Episode>()
  /** The problems that have ended lately, with the hold time of their next episode. */
  readonly #ended = new Map<string, { readonly atMs: number; readonly holdMs: number }>()
  readonly #warmAtMs: number
  #checkedAtMs: number

  constructor(nowMs: number) {
    this.#warmAtMs = nowMs + episodeTimes.warmUpMs
    this.#checkedAtMs = nowMs
  }

  /**
   * @param listed The list of problems.
   * @param present The ids of all problems, including those that are now part of another entry. They have not ended.
   */
  observe(listed: readonly Problem[], present: ReadonlySet<string>, notices: readonly SentAlert[], nowMs: number): void {
    const noticed = new Set(notices.map(({ id }) => id))
    for (const id of noticed) if (!this.#open.has(id)) this.#open.set(id, { problem: undefined, presentMs: 0, lastSeenMs: nowMs })
    for (const problem of listed) {
      const episode = this.#open.get(problem.id)
      if (episode === undefined) {
        if (this.#open.size < episodesMax) this.#open.set(problem.id, { problem, presentMs: 0, lastSeenMs: nowMs })
        continue
      }
      episode.problem = problem
      // Time in an unknown state keeps an episode open, but does not count towards an alert.
      const lastedMs = episode.lastSeenMs === this.#checkedAtMs && problem.unknown === undefined ? nowMs - this.#checkedAtMs : 0
      episode.presentMs += lastedMs
      episode.criticalMs = problem.severity === 'critical' ? (episode.criticalMs ?? 0) + lastedMs : 0
    }
    for (const [id, episode] of this.#open) {
      if (present.has(id)) episode.lastSeenMs = nowMs
      const retentionMs = episode.presentMs >= episodeTimes.beginMs ? episodeTimes.undeliveredMs : episodeTimes.holdMs
      if (!noticed.has(id) && nowMs - episode.lastSeenMs >= retentionMs) this.#open.delete(id)
    }
    for (const [id, { atMs }] of this.#ended)
      if (nowMs - atMs > episodeTimes.stableMs && !this.#open.has(id)) this.#ended.delete(id)
    this.#checkedAtMs = nowMs
  }

  /**
   * What the next message should say. It stays due until `notices` shows its delivery.
   * @param reasons By id, why problems were closed without evidence of recovery.
   */
  due(notices: readonly SentAlert[], reasons?: ReadonlyMap<string, string>): readonly EpisodeChange[] {
    const nowMs = this.#checkedAtMs
    const sentAs = new Map(notices.map(({ id, severity }) => [id, severity]))
    const began = [...this.#open].flatMap(([id, { problem, presentMs, criticalMs = 0 }]): EpisodeChange[] => {
      // A receiver may wake somebody only for critical problems, so a warning that turns critical begins again.
      const unsentMs = !sentAs.has(id) ? presentMs : sentAs.get(id) === 'critical' ? 0 : criticalMs
      return problem !== undefined && unsentMs >= episodeTimes.beginMs ? [{ type: 'began', problem }] : []
    })
    const ended = notices.flatMap((notice): EpisodeChange[] => {
      const absentForMs = nowMs - (this.#open.get(notice.id)?.lastSeenMs ?? nowMs)
      return nowMs >= this.#warmAtMs && absentForMs >= this.#holdMs(notice.id)
        ? [{ type: 'ended', notice, absentForMs, reason: reasons?.get(notice.id) }]
        : []
    })
    const isCritical = (change: EpisodeChange): number =>
      Number(change.type === 'began' && change.problem.severity === 'critical')
    return [...began.sort((a, b) => isCritical(b) - isCritical(a)), ...ended].slice(0, changesMax)
  }

  /** Call once the ends of these problems are on record. */
  close(ids: readonly string[]): void {
    for (const id of ids) {
      const holdMs = Math.min(2 * this.#holdMs(id), episodeTimes.holdMsMax)
      this.#open.delete(id)
      if (this.#ended.size < episodesMax || this.#ended.has(id)) this.#ended.set(id, { atMs: this.#checkedAtMs, holdMs })
    }
  }

  #holdMs(id: string): number {
    return this.#ended.get(id)?.holdMs ?? episodeTimes.holdMs
  }
}

export function noticeOf({ id, kind, severity, title, since, namespace }: Problem): SentAlert {
  return { id, kind, severity, title, sinceMs: since.getTime(), ...(namespace !== undefined && { namespace }) }
}
