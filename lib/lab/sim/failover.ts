/**
 * Simulates a single fault in an otherwise healthy Raft group, in virtual time. It checks that a working leader is not deposed,
 * and that a dead one is replaced quickly. A `refused` event tells a node that a peer has refused its connection, which is
 * evidence that the peer has died.
 */

import { pick, type Random } from '../../base/random.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import type { RaftId } from '../../raft/core/state.js'
import { RaftSim, type Verdict, violatedVerdict } from './raft-sim.js'
import type { SimHooks } from './sim-context.js'
import type { SimNode } from './sim-node.js'
import { checkedOptions, invalid, oneOf, resultFields } from './sim-options.js'
import { randomStreamFor, type SimPlan, TICK, withoutFaults } from './sim-plan.js'

/**
 * A single fault in an otherwise healthy group.
 * - broken-link: a link fails permanently in one or both directions. Either end may get a false report of the other's death.
 * - sleeper: a follower repeatedly pauses for several election timeouts.
 * - leader-dies: the leader's process dies and the other nodes are notified.
 * - leader-vanishes: the leader dies and nobody is notified, so the others wait for their election timeouts.
 */
export type Incident = 'broken-link' | 'sleeper' | 'leader-dies' | 'leader-vanishes'

const incidents: readonly Incident[] = ['broken-link', 'sleeper', 'leader-dies', 'leader-vanishes']

/** The seed and the incident of one simulated change of leader. */
export interface FailoverOptions {
  /** A whole number; the same one gives the same run. */
  readonly seed: number
  /** The one fault of the run. */
  readonly incident: Incident
  /** The election timeout in ticks, from 3. Default: a few, by the seed, or 100 for `leader-dies`. */
  readonly electionTicks?: number | undefined
  /** Hooks that inject bugs or substitute another Raft core. */
  readonly hooks?: SimHooks | undefined
  /** Called with one line for each event. */
  readonly trace?: ((line: string) => void) | undefined
  /** Probability that a resumed node processes all missed ticks before reading a message. Default 1. */
  readonly hastyTimersRate?: number | undefined
}

/** The verdict on one incident. */
export type FailoverVerdict = Verdict & {
  /** If the leader was lost and replaced: the ticks until the next leader's first commit. */
  readonly failoverTicks?: number
}

/** Maximum ticks from a leader's death to the next leader's first commit. Usually two, more with late reports or split votes. */
export const FAILOVER_TICKS_MAX = 12
const LONG_ELECTION_TICKS = 100
const ELECTIONS_WATCHED = 20
/** Time units between two attempts to connect again. */
const REDIAL_EVERY = 50
const PROPOSE_EVERY = 20
/** Time units until a connection that was refused is tried again. */
const FAILED_DIAL = 10

/** Injects one incident and checks the outcome: the leader stays, or a dead leader is replaced quickly. */
export function simulateFailover(options: FailoverOptions): FailoverVerdict {
  warnOfUnknownOptions('simulateFailover', options, ['seed', 'incident', 'electionTicks', 'hooks', 'trace', 'hastyTimersRate'], {
    ignored: [...resultFields, 'failoverTicks'],
  })
  const { seed, incident, electionTicks, hooks = {}, trace, hastyTimersRate = 1 } = options
  checkedOptions({ seed, hooks })
  oneOf('incident', [incident], incidents)
  if (electionTicks !== undefined && !(Number.isInteger(electionTicks) && electionTicks >= 3 && electionTicks <= 10_000))
    throw invalid('electionTicks', 'a whole number from 3 to 10,000', electionTicks)
  const random = randomStreamFor(seed, 8)
  const nodes = pick(random, [3, 3, 5]) ?? 3
  const adjust = (plan: SimPlan): SimPlan => steady(plan, nodes, incident, electionTicks)
  const sim = new RaftSim({ seed, hooks, adjust, ...(trace === undefined ? {} : { trace }) })
  try {
    for (const node of sim.nodes) node.start()
    const leader = runUntilSettled(sim)
    let failoverTicks: number | undefined
    switch (incident) {
      case 'broken-link':
        breakLink(sim, leader, random)
        break
      case 'sleeper':
        pauseFollowerRepeatedly(sim, leader, random, hastyTimersRate)
        break
      case 'leader-dies':
      case 'leader-vanishes':
        failoverTicks = killLeader(sim, leader, incident)
    }
    return {
      outcome: 'held',
      seed,
      step: sim.step,
      counts: sim.checks.counts,
      ...(failoverTicks !== undefined && { failoverTicks }),
    }
  } catch (error) {
    return violatedVerdict(seed, sim.step, error)
  }
}

/** A group with default settings and no faults. */
function steady(plan: SimPlan, nodes: number, incident: Incident, electionTicks: number | undefined): SimPlan {
  const { core } = plan
  // Long enough that the death report triggers the election before any timeout does.
  const electionTick = electionTicks ?? (incident === 'leader-dies' ? LONG_ELECTION_TICKS : Math.max(core.electionTick, 5))
  const unnoticed = incident === 'leader-vanishes' && { refusalRate: 0 }
  return {
    ...withoutFaults(plan),
    ...unnoticed,
    nodes,
    core: { ...core, electionTick, preVote: true, checkQuorum: true, votePromise: 0 },
  }
}

/** Runs until all nodes follow one leader and have caught up. */
function runUntilSettled(sim: RaftSim): SimNode {
  for (;;) {
    sim.next()
    const leader = sim.leader()
    if (leader === undefined || leader.applied < 2) continue
    if (sim.nodes.every(({ leader: followed, applied }) => followed === leader.id && applied === leader.applied)) return leader
  }
}

function breakLink(sim: RaftSim, leader: SimNode, random: Random): void {
  const { id: one } = pick(random, sim.nodes) ?? leader
  const other = sim.nodes.map(({ id }) => id).filter((id) => id !== one)
  const far = pick(random, one === leader.id ? other : [leader.id, ...other]) as RaftId
  const way = pick(random, ['both', 'out', 'in', 'none'] as const)
  if (way === 'both' || way === 'out') sim.network.cut(one, far)
  if (way === 'both' || way === 'in') sim.network.cut(far, one)
  const notified = pick(random, ['one', 'far', 'both', 'nobody'] as const)
  sim.trace?.(`      link ${one}-${far} breaks ${way}, ${notified} told`)
  let nextDial = sim.now
  checkLeaderKept(sim, leader, () => {
    if (sim.now < nextDial) return
    nextDial = sim.now + REDIAL_EVERY
    if (notified === 'one' || notified === 'both') sim.after(random() * 5, { type: 'refused', node: one, by: far })
    if (notified === 'far' || notified === 'both') sim.after(random() * 5, { type: 'refused', node: far, by: one })
  })
}

function pauseFollowerRepeatedly(sim: RaftSim, leader: SimNode, random: Random, hastyTimersRate: number): void {
  const sleeper = pick(
    random,
    sim.nodes.filter((node) => node !== leader),
  ) as SimNode
  let nextSleep = sim.now
  checkLeaderKept(sim, leader, () => {
    if (sim.now < nextSleep) return
    const span = (1 + random() * 4) * sim.plan.core.electionTick * TICK
    nextSleep = sim.now + 2 * span
    sleeper.pause(sim.now + span, 'process')
    if (random() >= hastyTimersRate) return
    // Just before it resumes, give the node all its missed ticks, so that it times out before it reads the queued heartbeats.
    sim.after(span - 0.001, { type: 'wake', node: sleeper.id, incarnation: sleeper.incarnation, ticks: Math.floor(span / TICK) })
  })
}

/** Proposes entries for several election timeouts. Neither the leader nor any term may change. */
function checkLeaderKept(sim: RaftSim, leader: SimNode, disturb: () => void): void {
  const { term } = leader.view
  const end = sim.now + ELECTIONS_WATCHED * sim.plan.core.electionTick * TICK
  const before = sim.checks.lastCommitted
  let nextProposal = sim.now
  while (sim.now < end) {
    disturb()
    if (sim.now >= nextProposal) {
      nextProposal = sim.now + PROPOSE_EVERY
      sim.propose(leader)
    }
    sim.next()
    const moved = sim.nodes.find(({ view }) => view.term !== term)
    if (moved !== undefined || !leader.view.isLeader) {
      sim.checks.fail('leader-kept', `${leader.id} led term ${term} and reached a quorum, ${moved?.id} is at ${moved?.view.term}`)
      return
    }
  }
  if (sim.checks.lastCommitted === before) sim.checks.fail('leader-kept', `${leader.id} leads on and commits nothing`)
}

/** Returns the ticks until the next leader's first commit. */
function killLeader(sim: RaftSim, leader: SimNode, incident: Incident): number {
  const ticksMax = incident === 'leader-dies' ? FAILOVER_TICKS_MAX : ELECTIONS_WATCHED * sim.plan.core.electionTick
  const before = sim.checks.lastCommitted
  const { term } = leader.view
  const diedAt = sim.now
  leader.crash()
  const isReplaced = () => sim.checks.lastCommitted > before && (sim.leader()?.view.term ?? 0) > term
  let nextDial = sim.now
  while (!isReplaced()) {
    // The leader's last messages may arrive after the first report of its death. Each failed redial repeats the report.
    if (incident === 'leader-dies' && sim.now >= nextDial) {
      nextDial = sim.now + FAILED_DIAL
      for (const { id } of sim.nodes) {
        if (id !== leader.id) sim.after(sim.chance() * 3, { type: 'refused', node: id, by: leader.id })
      }
    }
    sim.next()
    if (sim.now > diedAt + ticksMax * TICK) {
      sim.checks.fail('quick-failover', `${leader.id} died, and after ${ticksMax} ticks nobody has taken its place`)
      break
    }
  }
  return (sim.now - diedAt) / TICK
}
