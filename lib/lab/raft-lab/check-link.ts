/**
 * Checks a student's solution to a Raft lab challenge. A solution is a link: a URL whose fragment encodes the settings and every
 * action of a run. The run is replayed, so nothing that the link claims is trusted.
 */

import { actionLabels } from './action-labels.js'
import type { Challenge, ChallengeGoal } from './challenges.js'
import type { LabCluster } from './cluster.js'
import { builtInCourse, type Course, isShortLink, resolveLink } from './course.js'
import { findLinks } from './find-links.js'
import { formatLabSeconds, formatScript, type LabLink, parseLink, settingFields, stepMs } from './link.js'
import { brokenText } from './safety.js'
import { Timeline } from './timeline.js'

export interface ChallengeResult {
  /** `invalid`: the text is not a link to a known challenge, so nothing was checked. */
  readonly outcome: 'solved' | 'unsolved' | 'invalid'
  /** Sentences for the student. They may quote the link and the teacher's file. */
  readonly reason: string
  readonly challenge?: { readonly id: string; readonly title: string; readonly actionsMax: number }
  /** The student's actions, without those of the challenge's opening. */
  readonly actions?: number
  /** The time of the run at which the goal was first met. */
  readonly solvedAtMs?: number
}

/** Each link is replayed. */
const linksMax = 100

/**
 * Checks the links in a text, which may quote other links beside the student's own. A challenge is solved if any link solves it.
 * Otherwise the result is about the link that looks most like an attempt. Never throws for a bad link.
 * @param challengeId The challenge that was assigned. By default it is the one that each link names.
 */
export function checkLink(text: string, course: Course = builtInCourse, challengeId?: string): ChallengeResult {
  const challengeIds = course.challenges.map(({ id }) => id)
  const fragments = findLinks(text, challengeIds)
  if (fragments.length === 0)
    return { outcome: 'invalid', reason: 'No link found. Solve a challenge in the lab, press Copy link, and hand in that link.' }
  if (fragments.length > linksMax)
    return { outcome: 'invalid', reason: `The text has ${fragments.length} links, and at most ${linksMax} are checked.` }
  const checked = fragments.map((fragment) => checkFragment(fragment, course, challengeId))
  // A quoted solution of another challenge must not hide the student's own failure.
  const solved = new Set(checked.flatMap(([kind, { challenge }]) => (kind === 'solution' ? [challenge?.id] : [])))
  const failed = checked.findLast(([kind, { challenge }]) => kind === 'attempt' && challenge && !solved.has(challenge.id))
  if (failed !== undefined) return failed[1]
  const best = likeness.find((kind) => checked.some(([each]) => each === kind))
  return checked.findLast(([kind]) => kind === best)![1]
}

/** What a link may be, beginning with what is most likely the student's answer. */
const likeness = ['solution', 'attempt', 'damaged', 'assignment', 'unrelated'] as const

function checkFragment(fragment: string, course: Course, challengeId?: string): [(typeof likeness)[number], ChallengeResult] {
  let link: LabLink
  try {
    link = resolveLink(fragment, course)
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    return ['damaged', { outcome: 'invalid', reason: `This link cannot be played. ${error.message}.` }]
  }
  // The runs of some lessons meet a challenge's goal, and homework may cite them.
  if (link.lesson !== '' && (link.challenge === '' || isShortLink(fragment))) {
    const reason = `The link shows lesson ${link.lesson}. Choose the challenge in the lab, solve it, and copy the link.`
    return ['unrelated', { outcome: 'invalid', reason }]
  }
  const result = checkRun(link, course, challengeId ?? link.challenge)
  if (result.outcome === 'solved') return ['solution', result]
  if (link.challenge !== (challengeId ?? link.challenge) || link.challenge === '') return ['unrelated', result]
  return [result.actions === 0 ? 'assignment' : 'attempt', result]
}

function checkRun(link: LabLink, course: Course, wanted: string): ChallengeResult {
  const challenge = course.challenges.find(({ id }) => id === wanted)
  if (challenge !== undefined) return evaluateChallenge(link, challenge)
  const known = `The challenges are ${course.challenges.map(({ id }) => id).join(', ')}.`
  const reason =
    wanted === ''
      ? `The link names no challenge. Choose one in the lab, solve it, and copy the link. ${known}`
      : `There is no challenge "${wanted.slice(0, 40)}". A teacher's challenge needs the teacher's file (--course). ${known}`
  return { outcome: 'invalid', reason }
}

/** Replays until the goal is met or the challenge's time is over, whatever moment the link shows. */
export function evaluateChallenge(link: LabLink, challenge: Challenge): ChallengeResult {
  const { id, title, actionsMax, withinMs, goal } = challenge
  const start = parseLink(challenge.link)
  const info = { challenge: { id, title, actionsMax }, actions: Math.max(0, link.script.length - start.script.length) }
  const foul = findFoul(link, start, challenge)
  if (foul !== undefined) return { outcome: 'unsolved', reason: foul, ...info }
  const timeline = new Timeline({ ...link, atMs: start.atMs })
  const { cluster } = timeline
  while (!isMet(goal, cluster)) {
    if (cluster.nowMs >= withinMs || timeline.isOver)
      return {
        outcome: 'unsolved',
        reason: `The goal is not met by ${formatLabSeconds(cluster.nowMs)}: ${goalText(goal)}.`,
        ...info,
      }
    timeline.seek(cluster.nowMs + stepMs)
  }
  const how = (goal.break && cluster.safety.broken.get(goal.break)) ?? `The goal is met: ${goalText(goal)}.`
  const reason = `Solved at ${formatLabSeconds(cluster.nowMs)} with ${info.actions} of ${actionsMax} actions. ${how}`
  return { outcome: 'solved', reason, ...info, solvedAtMs: cluster.nowMs }
}

/**
 * Describes the first way in which the link breaks the challenge's rules: other settings, a changed opening, or forbidden or too
 * many actions.
 */
export function findFoul(link: LabLink, start: LabLink, { verbs, actionsMax }: Challenge): string | undefined {
  const [got, expected] = [settingFields(link), settingFields(start)]
  for (const [name, value] of Object.entries(expected))
    if (got[name] !== value) return `The challenge is played with ${name}=${value}, but the link has ${name}=${got[name]}.`
  const own = link.script.slice(start.script.length)
  const hasOpening = formatScript(link.script.slice(0, start.script.length)) === formatScript(start.script)
  if (!hasOpening || own.some(({ atMs }) => atMs < start.atMs))
    return `The run must keep the challenge's opening, and your actions begin at ${formatLabSeconds(start.atMs)}.`
  const forbidden = own.find(({ verb }) => !verbs.includes(verb))
  if (forbidden !== undefined)
    return `The challenge does not allow the action "${forbidden.verb}" (${actionLabels[forbidden.verb]}).`
  if (own.length > actionsMax) return `The link has ${own.length} actions, and the challenge allows ${actionsMax}.`
  return undefined
}

export function goalText(goal: ChallengeGoal): string {
  const parts = [
    goal.break && brokenText(goal.break),
    goal.leader && `S${goal.leader} leads`,
    goal.leaders && `${goal.leaders} servers lead at once`,
    goal.term && `a server leads term ${goal.term} or a later one`,
    goal.confirmed && `the client has ${goal.confirmed} confirmed ${goal.confirmed === 1 ? 'write' : 'writes'}`,
    goal.deleted && `${goal.deleted} ${goal.deleted === 1 ? 'server has' : 'servers have'} deleted a client's write`,
  ]
  return parts.filter(Boolean).join(', and ')
}

function isMet(goal: ChallengeGoal, { servers, leader, safety, client, deleters }: LabCluster): boolean {
  const leaders = [...servers.values()].filter(({ node }) => node.raft.state === 'StateLeader')
  return (
    (goal.break === undefined || safety.broken.has(goal.break)) &&
    (goal.leader === undefined || leader?.id === goal.leader) &&
    leaders.length >= (goal.leaders ?? 0) &&
    (leader?.node.raft.term ?? 0) >= (goal.term ?? 0) &&
    client.confirmedWrites >= (goal.confirmed ?? 0) &&
    deleters.size >= (goal.deleted ?? 0)
  )
}
