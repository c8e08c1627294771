/**
 * Decides which managers vote in Raft. Pure.
 *
 * The managers that have run longest vote: as many as possible, in an odd number. The others are standbys, which receive the log.
 * A fixed rule (`managers: 3` or `'all'`) sets the number instead, and lets absent managers fill it. Times only choose the next
 * change, which Raft then makes, so safety never depends on them.
 */
import type { VotingRule } from '../../../model/nodes/voting.js'
import { changeOf, mayRemoveVoter, type RolesStep } from './roles.js'

export interface Candidate {
  readonly raftId: number
  /** Only a running manager counts. */
  readonly state: 'running' | 'stopping' | 'absent'
  /** It has a directory, and is not leaving. */
  readonly mayReturn: boolean
  /** It is being demoted or removed. */
  readonly isLeaving?: boolean
  readonly startedAtMs: number
  /** Its app has run for `trialMs`. */
  readonly isSteady: boolean
}

export interface Electorate {
  readonly rule: VotingRule
  /** The number of managers that bootstrapped the cluster together, if they did. */
  readonly expect: number | undefined
  /** By Raft id. */
  readonly voters: readonly number[]
  readonly managers: readonly Candidate[]
  /** How long a new version must run before the quorum may depend on it. */
  readonly trialMs: number
  /** The leader, if an older manager is unfit to take over from it. It then counts as the oldest. */
  readonly incumbent?: number | undefined
}

/** Fewer voters tolerate no failure. */
export const safeVoters = 3

/** The managers that should vote, by Raft id. The running ones come first, the oldest in front. */
export function chooseVoters(view: Electorate): readonly number[] {
  const running = runningOf(view)
  if (nobodyStays(running)) return lastVoters(view)
  const holders = seatHolders(view)
  const seats = view.rule === 'auto' ? oddSeats(running, view.trialMs) : fixedSeats(view, running.length, holders.length)
  return [...running, ...holders].slice(0, seats).map(({ raftId }) => raftId)
}

function nobodyStays(running: readonly Candidate[]): boolean {
  return running.length === 0
}

/** Managers that stop together keep their votes, so that any majority of them can start again. Those that leave for good do not. */
function lastVoters({ voters, managers }: Electorate): readonly number[] {
  const staying = voters.filter((id) => !managers.some(({ raftId, isLeaving }) => raftId === id && isLeaving))
  return staying.length === 0 ? voters : staying
}

function runningOf({ managers, voters, incumbent }: Electorate): readonly Candidate[] {
  const lacksVote = ({ raftId }: Candidate): number => Number(!voters.includes(raftId))
  const running = managers.filter(({ state }) => state === 'running')
  // The state must outlive a stop of all instances, so a steady manager with a directory comes before those without one.
  const isMixed = running.some(({ mayReturn }) => !mayReturn)
  const isSecond = ({ mayReturn, isSteady }: Candidate): number => Number(isMixed && !(mayReturn && isSteady))
  const rankOf = (each: Candidate): number => 2 * isSecond(each) + Number(each.raftId !== incumbent)
  return running.sort((a, b) => rankOf(a) - rankOf(b) || byAge(a, b) || lacksVote(a) - lacksVote(b) || a.raftId - b.raftId)
}

function byAge(a: Candidate, b: Candidate): number {
  return a.startedAtMs - b.startedAtMs
}

/** An even number tolerates no more failures than the odd one below it, and lets a broken newcomer stop its predecessor. */
function largestOdd(count: number): number {
  return count - 1 + (count % 2)
}

/** Newcomers never get a majority, so a version that crashes at startup cannot take the quorum with it. */
function oddSeats(running: readonly Candidate[], trialMs: number): number {
  const newcomers = (seats: number): number => running.slice(0, seats).filter((each) => isNewcomer(each, running, trialMs)).length
  let seats = largestOdd(running.length)
  while (seats > 1 && newcomers(seats) * 2 > seats) seats -= 2
  return seats
}

/** Managers that started together are no newcomers to each other. */
export function isNewcomer({ isSteady, startedAtMs }: Candidate, running: readonly Candidate[], trialMs: number): boolean {
  return !isSteady && running.some((older) => startedAtMs > older.startedAtMs + trialMs)
}

function fixedSeats({ rule, expect }: Electorate, running: number, holders: number): number {
  if (typeof rule === 'number') return rule
  // Servers that bootstrapped with `expect` are scaled by starting and stopping them, down to that number.
  return expect === undefined ? running + holders : Math.max(running, expect, safeVoters)
}

/** The voters that do not run, and keep their votes under a fixed rule unless a running manager takes them. */
function seatHolders(view: Electorate): readonly Candidate[] {
  // A single server and its replacement: the one that stays could do nothing with one vote of two.
  if (view.expect === 1 && view.voters.length < safeVoters) return []
  return inOrderOfDemotion(view)
    .filter(({ state, mayReturn }) => state !== 'running' && mayReturn)
    .reverse()
}

/**
 * The least dependable voter goes first, because the quorum needs the others until the next step: an absent one, then one that has
 * just started, then one that is stopping.
 */
function inOrderOfDemotion({ managers, voters }: Electorate): readonly Candidate[] {
  const voting = managers.filter(({ raftId }) => voters.includes(raftId))
  return voting.sort((a, b) => demotionRank(a) - demotionRank(b) || byAge(b, a) || a.raftId - b.raftId)
}

function demotionRank({ state, isSteady }: Candidate): number {
  if (state === 'running') return isSteady ? 3 : 1
  return state === 'absent' ? 0 : 2
}

/**
 * Plans the next change towards the chosen voters. It adds or removes one voter (thesis §4.1) or two, and leaves a majority
 * that responds. A change of type `l` makes a manager a learner (a standby), and `v` makes it a voter.
 * @param self The leader, which transfers leadership instead of demoting itself.
 */
export function planVotes(view: Electorate, chosen: readonly number[], self: number): RolesStep | undefined {
  const { voters, managers } = view
  const present = new Set(managers.flatMap(({ raftId, state }) => (state === 'absent' ? [] : [raftId])))
  const missing = chosen.filter((id) => !voters.includes(id))
  const going = inOrderOfDemotion(view)
    .filter((each) => !chosen.includes(each.raftId) && (voters.length > chosen.length || goesBeforeSuccessor(each)))
    .map(({ raftId }) => raftId)
    .filter((id) => mayRemoveVoter({ voters }, present, id))
  const heir = runningOf(view).find(({ raftId }) => chosen.includes(raftId) && voters.includes(raftId))
  const count = skipsTwoVoters(view, chosen, present) ? 2 : 1
  if (going.slice(0, count).includes(self) && heir !== undefined) return { type: 'hand-over', to: heir.raftId }
  return changeOf('l', going.filter((id) => id !== self).slice(0, count)) ?? changeOf('v', missing.slice(0, count))
}

/** Two voters tolerate no failure. A joint change between one voter and three survives a crash of either manager that it moves. */
function skipsTwoVoters({ rule, voters }: Electorate, chosen: readonly number[], present: ReadonlySet<number>): boolean {
  if (rule !== 'auto' || !voters.every((id) => present.has(id))) return false
  return voters.length === 1 ? chosen.length >= safeVoters : voters.length === safeVoters && chosen.length === 1
}

/** Promoting first would enlarge the quorum while a voter is missing, so the successor's crash would cost it. */
function goesBeforeSuccessor({ state }: Candidate): boolean {
  return state === 'absent'
}

/** Whether the voters are the chosen ones. */
export function isAtRest({ voters }: Electorate, chosen: readonly number[]): boolean {
  return chosen.length === voters.length && chosen.every((id) => voters.includes(id))
}

/** While votes are held back from newcomers, the oldest majority starts and proves its version. The others wait for that. */
export function isHeldBack(view: Electorate, raftId: number): boolean {
  const running = runningOf(view)
  const seats = largestOdd(running.length)
  return view.rule === 'auto' && view.voters.length < seats && running.findIndex((each) => each.raftId === raftId) * 2 > seats
}
