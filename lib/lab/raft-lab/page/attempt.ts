/**
 * The status that the Raft lab's page shows for a student's attempt at a challenge. `foul` means that the attempt broke the
 * challenge's rules, or ran out of time.
 */
import type { Challenge } from '../challenges.js'
import { type ChallengeResult, evaluateChallenge, findFoul } from '../check-link.js'
import { formatLink, type LabLink, parseLink } from '../link.js'

export interface ChallengeAttempt {
  readonly state: 'open' | 'solved' | 'foul'
  readonly text: string
  /** A few words for the presenting mode. */
  readonly summary: string
}

/** Checking replays the run, so the result is kept until the run changes. */
let last: { readonly run: string; readonly result: ChallengeResult } | undefined

/**
 * Evaluates the attempt with the same checker as `skein lab check`. `link` is the parsed URL fragment, which holds the run's
 * settings, the student's actions and the simulated time on display (`atMs`).
 */
export function attemptOf(link: LabLink, challenge: Challenge): ChallengeAttempt {
  const foul = findFoul(link, parseLink(challenge.link), challenge)
  if (foul !== undefined) return { state: 'foul', text: `${foul} Step back and fork, or start again.`, summary: 'Not solved' }
  const run = formatLink({ ...link, atMs: 0 })
  if (last?.run !== run) last = { run, result: evaluateChallenge(link, challenge) }
  const { solvedAtMs = Infinity, reason, actions } = last.result
  if (solvedAtMs <= link.atMs) return { state: 'solved', text: `${reason} Copy the link and hand it in.`, summary: 'Solved' }
  if (link.atMs >= challenge.withinMs) return { state: 'foul', text: reason, summary: 'Not solved' }
  const summary = `${actions} of ${challenge.actionsMax} actions used`
  return { state: 'open', text: `${summary}. Playing and stepping are free.`, summary }
}
