/**
 * Observes on the leader which managers run, stop or are absent, and proposes the next change of voters by the rule in `votes`.
 */

import type { Clock } from '../../../base/clock.js'
import type { Logger } from '../../../base/logger.js'
import { supports } from '../../../model/capabilities.js'
import { acceptsMemory } from '../../../model/nodes/in-memory.js'
import { isJoint } from '../../../raft/core/membership.js'
import type { RaftRunner } from '../../../raft/runner/index.js'
import { electorateOf, hasStopped, type ManagerRecord, type VoteFacts } from './electorate.js'
import { isForgotten } from './forget.js'
import { type Check, hasPassed, type LeaderSight, PresenceTracker } from './presence.js'
import type { RolesStep } from './roles.js'
import {
  type Candidate,
  chooseVoters,
  type Electorate,
  isAtRest,
  isHeldBack,
  isNewcomer,
  planVotes,
  safeVoters,
} from './votes.js'
import { WriteLag } from './write-lag.js'

export interface VoterControllerDeps {
  readonly clock: Pick<Clock, 'now'>
  readonly logger: Pick<Logger, 'warn'>
  readonly raft: Pick<RaftRunner, 'status' | 'heardAtMs'> & Partial<Pick<RaftRunner, 'writingSinceMs'>>
  facts(): VoteFacts
  /** The id of the node's present process, if it is this one or has a link to it. */
  instanceOf(node: string): string | undefined
  /** Whether a manager is stopping. Undefined if only its record can tell. */
  isStopping(node: string): boolean | undefined
  /** Opens a new connection to the manager's address, and reports whether it responded there. */
  dial(record: ManagerRecord, done: (succeeded: boolean) => void): void
  hasVolumes(node: string): boolean
  /** Whether a standby has the memory for the cluster's data. */
  readonly memory?: { fitOf(node: string): 'fits' | 'too-small' | 'unknown' }
}

export type VotesStep = RolesStep | { readonly type: 'forget'; readonly member: ManagerRecord }

export interface VoterCheck {
  readonly step?: VotesStep | undefined
  /** The delay until the next check. Undefined if no absence could change anything, so that an idle leader needs no timer. */
  readonly againMs: number | undefined
}

/** In election timeouts: how long a manager may be unresponsive and still count, and how long a failed dial stands. */
const [absentElections, redialElections] = [2, 5]
/** In election timeouts: how long three voters wait for further stops before they shrink. */
const togetherElections = 0.5
/** In election timeouts: a manager that needs this long for a write cannot be relied on to win an election. */
const slowElections = 0.5
const recheckMs = 25
/** How long after its start a standby's vote waits for its first report of memory. */
const memoryReportMs = 6_000

interface Assessment {
  readonly facts: VoteFacts
  readonly sight: LeaderSight & { readonly id: number }
  readonly view: Electorate
  /** The standbys that count, or would, but that this leader has not dialled, or that lack the memory. */
  readonly dials: ReadonlyMap<number, 'pending' | 'failed'>
}

export class VoterController {
  readonly #deps: VoterControllerDeps
  readonly #presence: PresenceTracker
  readonly #lag: WriteLag
  /** By Raft id: the latest dial of each standby. */
  readonly #dials = new Map<number, { readonly target: string; readonly atMs: number; succeeded?: boolean }>()
  /** The change that is due, and the check that its participants must pass first. */
  #due: (Check & { readonly change: string }) | undefined
  /** The process to which this manager last handed over. */
  #heir: string | undefined
  #hasWarned = false

  constructor(deps: VoterControllerDeps, electionMs: number) {
    this.#deps = deps
    this.#presence = new PresenceTracker(absentElections * electionMs)
    this.#lag = new WriteLag(slowElections * electionMs)
  }

  check(): VoterCheck {
    const assessment = this.#assess()
    const { view, facts, sight } = assessment
    const chosen = chooseVoters(view)
    const step = planVotes(view, chosen, sight.id)
    if (step === undefined) {
      this.#due = undefined
      const againMs = dependsOnPresence(view) || assessment.dials.size > 0 ? Math.ceil(facts.electionMs / 4) : undefined
      return { step: this.#planForgetting(assessment), againMs }
    }
    const change = JSON.stringify([sight.term, view.voters, chosen.toSorted()])
    const nowMs = this.#deps.clock.now()
    if (this.#due?.change !== change) this.#due = { change, atMs: nowMs, index: sight.commitIndex }
    const demoted = step.type === 'change' ? step.changes.flatMap(({ type, nodeId }) => (type === 'l' ? [nodeId] : [])) : []
    // A leader whose disk hangs must be able to hand over.
    const spared = step.type === 'hand-over' ? [sight.id] : demoted
    const needed = [...view.voters, ...chosen].filter((id) => !spared.includes(id))
    // A stopping voter may be killed during the wait for further stops, so only a response after that wait counts.
    const waitMs = demoted.length > 0 && awaitsFurtherStops(view, chosen) ? togetherElections * facts.electionMs : 0
    const due = { ...this.#due, atMs: this.#due.atMs + waitMs }
    if (nowMs < due.atMs || !this.#haveResponded(assessment, needed, due)) return { againMs: recheckMs }
    for (const id of demoted) this.#warnOfMemory(facts, id)
    if (step.type === 'hand-over') {
      // If the transfer fails, the successor may have crashed. It must respond again before the next attempt.
      this.#due = undefined
      this.#heir = facts.records.find(({ raftId }) => raftId === step.to)?.process?.instance
    }
    return { step, againMs: 0 }
  }

  /**
   * Whether a starting manager may report ready, after which a deploy stops the next instance. The voters must be at rest even if
   * those that lack the entry `index` have crashed.
   */
  isSettled(raftId: number, index: number): boolean {
    if (isJoint(this.#deps.raft.status().conf)) return false
    const { view, facts, sight, dials } = this.#assess()
    const hasEntry = (id: number): boolean => id === sight.id || (sight.progress.get(id)?.match ?? 0) >= index
    const managers = view.managers.map((each): Candidate => (hasEntry(each.raftId) ? each : { ...each, state: 'absent' }))
    const present = managers.filter(({ state }) => state !== 'absent').map((each) => each.raftId)
    const isAssessed = dials.get(raftId) === 'failed' || present.includes(raftId)
    const areKnown = facts.records.every((each) => !present.includes(each.raftId) || this.#hasReported(each, facts))
    const worst = { ...view, managers }
    return isAssessed && areKnown && isAtRest(view, chooseVoters(worst)) && !isHeldBack(view, raftId)
  }

  #assess(): Assessment {
    const { clock, raft } = this.#deps
    const facts = this.#deps.facts()
    const sight = { ...raft.status(), heardAtMs: (id: number) => raft.heardAtMs(id) }
    this.#presence.update(sight, clock.now())
    this.#lag.update(sight, clock.now())
    const electorate = electorateOf(facts, (record) => this.#stateOf(record, facts))
    const all = { ...electorate, incumbent: this.#incumbentOf(electorate, facts, sight.id) }
    const dials = this.#withMemory(facts, all, this.#dialStandbys(facts, all))
    const managers = all.managers.map(
      (each): Candidate => (dials.get(each.raftId) === 'failed' ? { ...each, state: 'absent' } : each),
    )
    // A standby that only dials out is still better than a cluster that stops with its last voter.
    return { facts, sight, dials, view: managers.some(({ state }) => state === 'running') ? { ...all, managers } : all }
  }

  /**
   * The leader keeps its vote if the oldest manager writes too slowly to win an election, or if its heir has not taken over. A
   * transfer would then only interrupt writes. A newcomer always hands over, because the quorum should not depend on it.
   */
  #incumbentOf(view: Electorate, { records }: VoteFacts, self: number): number | undefined {
    const running = view.managers.filter(({ state }) => state === 'running')
    if (!running.some((each) => each.raftId === self && !isNewcomer(each, running, view.trialMs))) return undefined
    const [oldest = self] = chooseVoters(view)
    if (this.#lag.isSlow(oldest)) return self
    const heir = this.#heir === undefined ? undefined : records.find(({ process }) => process?.instance === this.#heir)
    return running.some(({ raftId }) => raftId === heir?.raftId) ? self : undefined
  }

  #stateOf(record: ManagerRecord, facts: VoteFacts): Candidate['state'] {
    const { id, raftId, isStalled } = record
    const isStopping = this.#deps.isStopping(id) ?? (record.isStopping === true || hasStopped(record))
    if (id === facts.own.node) return isStopping ? 'stopping' : 'running'
    const presence = this.#presence.of(raftId)
    if (presence === 'absent' || isStalled) return 'absent'
    // Voters and running standbys count for a new leader before they have responded. Otherwise each election would move votes.
    const isKnown = this.#hasReported(record, facts) && (presence === 'present' || record.state === 'ready')
    if (!isKnown && !facts.voters.includes(raftId)) return 'absent'
    return isStopping ? 'stopping' : 'running'
  }

  /** Just after a restart, a manager's record still describes the previous process. */
  #hasReported({ id, process }: ManagerRecord, { cluster }: VoteFacts): boolean {
    if (!supports(cluster, 'movingVotes')) return true
    return process !== undefined && (this.#deps.instanceOf(id) ?? process.instance) === process.instance
  }

  /** A manager that others cannot dial could not be reached by the next leader. With `all`, an operator has chosen the voters. */
  #dialStandbys({ records, electionMs }: VoteFacts, { rule, voters, managers }: Electorate): Assessment['dials'] {
    const counting = new Set(managers.flatMap(({ raftId, state }) => (state === 'running' ? [raftId] : [])))
    for (const id of this.#dials.keys()) if (!counting.has(id)) this.#dials.delete(id)
    const [nowMs, results] = [this.#deps.clock.now(), new Map<number, 'pending' | 'failed'>()]
    for (const record of rule === 'all' ? [] : records) {
      const { raftId, address, process } = record
      if (!counting.has(raftId) || voters.includes(raftId)) continue
      const [target, last] = [`${address} ${process?.instance}`, this.#dials.get(raftId)]
      let dial = last?.target === target ? last : undefined
      if (dial === undefined || (dial.succeeded === false && nowMs - dial.atMs >= redialElections * electionMs)) {
        const next: typeof dial & object = { ...dial, target, atMs: nowMs }
        this.#deps.dial(record, (succeeded) => Object.assign(next, { succeeded }))
        this.#dials.set(raftId, next)
        dial = next
      }
      const isPending = dial.succeeded === undefined && nowMs - dial.atMs < absentElections * electionMs
      if (dial.succeeded !== true) results.set(raftId, isPending ? 'pending' : 'failed')
    }
    return results
  }

  /** A vote for a standby that cannot hold the data would make the leader refuse writes. */
  #withMemory({ records, nowMs }: VoteFacts, { voters, managers }: Electorate, dials: Assessment['dials']): Assessment['dials'] {
    const results = new Map(dials)
    for (const { id, raftId, process } of records) {
      if (voters.includes(raftId) || !managers.some((each) => each.raftId === raftId && each.state === 'running')) continue
      const fit = this.#deps.memory?.fitOf(id)
      const isNew = process !== undefined && nowMs - process.startedAtMs < memoryReportMs
      if (fit === 'too-small') results.set(raftId, 'failed')
      else if (fit === 'unknown' && isNew && !results.has(raftId)) results.set(raftId, 'pending')
    }
    return results
  }

  /** A manager may have crashed a moment ago. A change that counted on it could cost the quorum, so it waits until that shows. */
  #haveResponded({ view, facts, sight, dials }: Assessment, needed: readonly number[], due: Check): boolean {
    const absent = view.managers.filter(({ state }) => state === 'absent').map(({ raftId }) => raftId)
    return facts.records
      .filter(({ raftId }) => needed.includes(raftId) && !absent.includes(raftId))
      .every((each) => {
        const hasResponded = each.raftId === sight.id ? this.#hasWrittenUntil(due.atMs) : hasPassed(sight, each.raftId, due)
        return hasResponded && this.#hasReported(each, facts) && dials.get(each.raftId) !== 'pending'
      })
  }

  /** The others can commit without the leader. If its own disk hangs, a change must not make the quorum depend on it. */
  #hasWrittenUntil(atMs: number): boolean {
    return (this.#deps.raft.writingSinceMs ?? Number.POSITIVE_INFINITY) > atMs
  }

  #planForgetting({ view: { rule, voters }, facts }: Assessment): VotesStep | undefined {
    const { clock, hasVolumes } = this.#deps
    const member = facts.records.find((each) => {
      if (voters.includes(each.raftId) || this.#presence.of(each.raftId) !== 'absent') return false
      return isForgotten(each, { ...facts, rule, hasVolumes, missedMs: this.#presence.waitedMs(each.raftId, clock.now()) })
    })
    return member && { type: 'forget', member }
  }

  /** Warns once if the demoted manager is the last voter with a directory, and no standby has one. */
  #warnOfMemory({ records, voters }: VoteFacts, demoted: number): void {
    const active = records.filter(({ raftId, state }) => voters.includes(raftId) || state !== 'down')
    const [last, other] = active.filter(({ isEphemeral }) => !isEphemeral)
    if (this.#hasWarned || last?.raftId !== demoted || !last.isStopping || other !== undefined || active.some(acceptsMemory))
      return
    this.#hasWarned = true
    this.#deps.logger.warn(
      { node: last.name },
      'the last voter with a directory hands over to managers without one, so a crash loses all later writes; start a manager with a dir',
    )
  }
}

/** Instances that get their signal together keep three votes, so that any two of them can start again. */
function awaitsFurtherStops({ voters, managers }: Electorate, chosen: readonly number[]): boolean {
  const isStopping = managers.some(
    ({ raftId, state, isLeaving }) => state === 'stopping' && !isLeaving && voters.includes(raftId),
  )
  return isStopping && voters.length === safeVoters && chosen.length < safeVoters
}

/** False if the same managers vote whoever is absent. */
function dependsOnPresence(view: Electorate): boolean {
  const { rule, voters, managers } = view
  if (managers.length === 1) return false
  const [first, ...rest] = managers.map((each): Candidate => ({ ...each, state: 'absent' }))
  const alone = { ...view, managers: first === undefined ? [] : [{ ...first, state: 'running' as const }, ...rest] }
  const isFixed = rule !== 'auto' && managers.length === voters.length && managers.every(({ mayReturn }) => mayReturn)
  return !isFixed || !isAtRest(view, chooseVoters(alone))
}
