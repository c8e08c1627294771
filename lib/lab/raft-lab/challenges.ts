/**
 * The built-in challenges of the Raft lab, an interactive teaching page. A student must reach a goal, such as violating a safety
 * property, within a limited number of actions.
 */
import { type ScriptVerb, scriptVerbs } from './link.js'
import type { SafetyProperty } from './safety.js'

/** All given conditions must hold at the same moment. The counts are minimums. */
export interface ChallengeGoal {
  readonly break?: SafetyProperty
  /** This server runs and leads, and no running leader has a higher term. */
  readonly leader?: number
  /** The number of servers that are in the leader state. */
  readonly leaders?: number
  /** The term of a running leader. */
  readonly term?: number
  /** Writes that were confirmed to the client. */
  readonly confirmed?: number
  /** Servers that have deleted a client's write from their log. */
  readonly deleted?: number
}

export interface Challenge {
  readonly id: string
  readonly title: string
  readonly task: string
  readonly hint: string
  /**
   * A URL fragment with the settings, the opening actions (`script=TIME:ACTION:ARGS,…`), the disabled rules (`off`), and the time
   * from which the student acts (`at`).
   */
  readonly link: string
  readonly actionsMax: number
  readonly verbs: readonly ScriptVerb[]
  /** The goal must be met by this time of the run. */
  readonly withinMs: number
  readonly goal: ChallengeGoal
}

/** An erased disk breaks Raft whatever rules are on, so a challenge has to allow it by name. */
export const challengeDefaults = { verbs: scriptVerbs.filter((verb) => verb !== 'wipe'), withinMs: 30_000 }

/** S1 leads, and no server times out by itself. */
const opening = 'script=0:hold,0:timeout:1'

/** The solutions are in the tests, so that the page does not contain them. */
export const challenges: readonly Challenge[] = [
  {
    id: 'two-leaders',
    title: 'Have two leaders at once',
    task: 'All rules are on. Make two servers believe at the same moment that they lead.',
    hint: 'A leader steps down only when it learns of a newer term.',
    link: `#seed=1&servers=3&${opening}&at=400`,
    actionsMax: 2,
    goal: { leaders: 2 },
  },
  {
    id: 'overwrite-a-write',
    title: 'Overwrite a write',
    task: "All rules are on. Make two servers delete a client's write from their logs.",
    hint: 'Two of five servers are not a majority.',
    link: `#seed=1&servers=5&${opening}&at=400`,
    actionsMax: 7,
    goal: { deleted: 2 },
  },
  {
    id: 'lose-a-commit',
    title: 'Lose a committed entry in six actions',
    task: 'The up-to-date check is off. Elect a leader that lacks a committed entry.',
    hint: 'One server has to miss a write.',
    link: `#seed=1&servers=3&${opening}&off=up-to-date&at=400`,
    actionsMax: 6,
    goal: { break: 'Leader Completeness' },
  },
  {
    id: 'split-brain',
    title: 'Elect two leaders in one term',
    task: 'A server may vote more than once in a term. Give one term two leaders.',
    hint: 'The second candidate must start before it learns of the first.',
    link: `#seed=1&servers=5&${opening}&off=one-vote&at=400`,
    actionsMax: 3,
    goal: { break: 'Election Safety' },
  },
  {
    id: 'stale-read',
    title: 'Read a stale value',
    task: 'A leader answers reads without asking a majority. Make the client read an old value after a write is confirmed.',
    hint: 'A leader that is cut off does not notice its successor.',
    link: `#seed=1&servers=3&${opening}&off=quorum-read&at=400`,
    actionsMax: 4,
    goal: { break: 'Linearizable Reads' },
  },
  {
    id: 'forgetful-disk',
    title: 'Break Raft with an erased disk',
    task: 'All rules are on, but you may erase disks. Give one term two leaders.',
    hint: 'A server remembers its term and its vote only on its disk.',
    link: `#seed=1&servers=3&${opening}&at=400`,
    actionsMax: 4,
    verbs: scriptVerbs,
    goal: { break: 'Election Safety' },
  },
  {
    id: 'two-majorities',
    title: 'Form two majorities',
    task: 'Changes of members may overlap, and S4 and S5 are learners. Give one term two leaders.',
    hint: 'S2 and S3 must store both promotions, but must not learn that they are committed.',
    link: `#seed=1&servers=3&${opening},400:add,700:add&off=one-change&at=1200`,
    actionsMax: 8,
    goal: { break: 'Election Safety' },
  },
  {
    id: 'figure-8',
    title: 'Commit an old entry, then lose it',
    task: "A leader may commit an older term's entry by counting copies. S1 and S5 are down and hold different entries 2. Elect a leader that lacks a committed entry.",
    hint: 'Let S1 copy x=1 to a third server, but not the entry of its new term. Then bring S5 back.',
    link: `#seed=1&servers=5&${opening},400:split:1:2,400:propose:1,600:crash:1,600:timeout:5,750:split:5,800:crash:5,900:heal&off=current-term&at=900`,
    actionsMax: 12,
    goal: { break: 'Leader Completeness' },
  },
].map((challenge) => ({ ...challengeDefaults, ...challenge }) as Challenge)
