/**
 * Derives the plan of a Raft simulation from its seed: the cluster size, the Raft settings, and how often each fault and client
 * operation occurs. Durations are in virtual time units.
 */
import type { Random } from '../../base/random.js'
import { pick, randomBelow, seededRandom } from '../../base/random.js'

/** The fault types and activities that can be disabled. To minimise a failing simulation, shrinking disables them one by one. */
export const ingredients = [
  'loss',
  'duplication',
  'slow-network',
  'partition',
  'crash',
  'torn-write',
  'slow-disk',
  'pause',
  'drift',
  'late-flush',
  'membership',
  'transfer',
  'snapshot',
  'read',
  'campaign',
  'small-limits',
  'churn',
  'stall',
  'sync-failure',
  'latent-error',
  'misdirected-write',
  'clog',
  'skew',
  'hasty-timers',
  'broken-rest',
  'lease-read',
  'suspend',
  'refusal',
] as const
/** A kind of fault or activity that a simulation mixes in, unless `without` names it. */
export type Ingredient = (typeof ingredients)[number]

/** Time units per tick on an accurate clock. */
export const TICK = 10

/** The settings and faults of one simulated group, all derived from the seed. */
export interface SimPlan {
  /** The seed from which the plan was drawn. */
  readonly seed: number
  /** The number of events in the safety phase, in which anything may fail. */
  readonly eventsMax: number
  /** The number of voters at the start. */
  readonly nodes: number
  /** The options of each node's core. */
  readonly core: {
    readonly electionTick: number
    readonly heartbeatTick: number
    readonly preVote: boolean
    readonly checkQuorum: boolean
    /** How long a follower refuses to vote after hearing from its leader, which lease reads rely on. 0 disables leases. */
    readonly votePromise: number
    readonly asyncStorageWrites: boolean
    readonly stepDownOnRemoval: boolean
    readonly disableProposalForwarding: boolean
    readonly maxSizePerMsg: number
    readonly maxCommittedSizePerReady: number
    readonly maxUncommittedEntriesSize: number
    readonly maxInflightMsgs: number
    readonly maxInflightBytes: number
  }
  /** How messages are delayed and lost. */
  readonly network: NetworkPlan
  /** How slow the disks are, and how they fail. */
  readonly disk: DiskPlan
  /** Chance that a node gathers more input before it takes its next Ready, as a busy event loop does. */
  readonly lateFlushRate: number
  /** Time units by which single ticks come too early or late. */
  readonly driftMax: number
  /** Maximum fraction by which a node's clock runs fast or slow throughout the run. */
  readonly skewMax: number
  /** Chance that a node that wakes from a pause counts all ticks it slept through before it reads a message. */
  readonly hastyTimersRate: number
  /** Chance that a pause suspends the whole machine, which stops the monotonic clock but not the wall clock. */
  readonly suspendRate: number
  /** Chance that a node is notified when another process dies. Also the chance of a false notification when a link breaks. */
  readonly refusalRate: number
  /** Whether there is a phase in which only a minimal quorum is healed, while the other nodes stay faulty. */
  readonly isRestBroken: boolean
  /** Mean time units between client or operator requests. */
  readonly workPause: number
  /** Mean time units between faults. Infinity for a run without faults. */
  readonly troublePause: number
  /** The relative frequency of each client or operator request. */
  readonly work: Readonly<Record<Work, number>>
  /** The relative frequency of each fault. */
  readonly trouble: Readonly<Record<Trouble, number>>
  /** How many entries before a snapshot are kept when the log is compacted. */
  readonly trailingEntries: number
}

/** An operation that a simulation asks of the cluster. */
export type Work = 'propose' | 'membership' | 'transfer' | 'read' | 'snapshot' | 'campaign' | 'forget-leader' | 'lease-read'
/** A fault that a simulation injects or heals. */
export type Trouble =
  'split' | 'one-way' | 'isolate' | 'heal' | 'crash' | 'crash-leader' | 'crash-all' | 'pause' | 'clog' | 'reset'

/** How the simulated network loses, duplicates and delays messages. */
export interface NetworkPlan {
  readonly lossRate: number
  readonly duplicateRate: number
  readonly delayMin: number
  readonly delayMean: number
  /** Chance that a message takes ten times as long. */
  readonly strayRate: number
  /** Chance that a sender learns of a lost message (`reportUnreachable`). */
  readonly noticeRate: number
  /** Maximum number of messages in flight from one node to another. Further messages are lost. */
  readonly pathCapacity: number
}

/** The latencies and failure rates of the simulated disks. */
export interface DiskPlan {
  readonly syncMin: number
  readonly syncMean: number
  readonly applyMean: number
  /** Chance that a crash keeps a part of the batch under way instead of nothing. */
  readonly tornRate: number
  /** Chance that a sync stalls for the length of one or more elections. */
  readonly stallRate: number
  /** Chance that a sync fails and stops the node. The batch may still be partly or fully durable. */
  readonly syncFailRate: number
  /** Chance that a node finds a sector of its log unreadable when it restarts. */
  readonly latentRate: number
  /** Chance that a node finds a record of its log in the place of another when it restarts. */
  readonly misdirectRate: number
}

/** A separate random stream for each concern, so that omitting one ingredient barely affects the others. */
export function randomStreamFor(seed: number, concern: number): Random {
  return seededRandom(Math.imul(seed, 0x9e3779b1) ^ Math.imul(concern + 1, 0x85ebca6b))
}

const faultlessDisk = { stallRate: 0, syncFailRate: 0, latentRate: 0, misdirectRate: 0 } as const

/** The same plan without faults: nothing is lost, duplicated, torn or late. */
export function withoutFaults(plan: SimPlan): SimPlan {
  return {
    ...plan,
    network: {
      ...plan.network,
      lossRate: 0,
      duplicateRate: 0,
      delayMean: 1,
      strayRate: 0,
      pathCapacity: Number.POSITIVE_INFINITY,
    },
    disk: { ...plan.disk, syncMean: 1, applyMean: 1, tornRate: 0, ...faultlessDisk },
    lateFlushRate: 0,
    driftMax: 0,
    skewMax: 0,
  }
}

/**
 * Derives the plan from a seed. Random numbers are drawn even for disabled ingredients, so that disabling one does not shift the
 * others.
 */
export function planFor(seed: number, eventsMax: number, without: ReadonlySet<Ingredient>): SimPlan {
  const random = randomStreamFor(seed, 0)
  const one = <T>(items: readonly [T, ...T[]]): T => pick(random, items) as T
  // Returns `value` with probability `chance`, unless the ingredient is disabled. Otherwise returns `otherwise`.
  const some = (ingredient: Ingredient, chance: number, value: number, otherwise = 0): number =>
    random() < chance && !without.has(ingredient) ? value : otherwise
  const weight = (ingredient: Ingredient, value: number): number => (without.has(ingredient) ? 0 : value)
  const rough = random() < 0.6 // the other runs have few faults
  const usesDefaults = random() < 0.7 // the default settings
  const hasSmallLimits = some('small-limits', 0.5, 1) === 1
  const limited = (small: number, usual: number): number => (hasSmallLimits ? small : usual)
  const isChurning = some('churn', 0.15, 1) === 1
  const plan: SimPlan = {
    seed,
    eventsMax,
    nodes: one([3, 3, 3, 3, 5, 5, 5, 1, 2, 4]),
    core: {
      electionTick: 3 + randomBelow(random, 6),
      heartbeatTick: 1,
      preVote: random() < 0.3 || usesDefaults,
      checkQuorum: random() < 0.3 || usesDefaults,
      votePromise: 0,
      asyncStorageWrites: random() < 0.7,
      stepDownOnRemoval: random() < 0.8,
      disableProposalForwarding: random() < 0.2,
      maxSizePerMsg: limited(one([1, 40, 120]), 65_536),
      maxCommittedSizePerReady: limited(one([1, 60, 300]), 1_048_576),
      maxUncommittedEntriesSize: limited(one([60, 400, 4_000]), 8_388_608),
      maxInflightMsgs: limited(1 + randomBelow(random, 4), 256),
      maxInflightBytes: limited(one([120, 1_000, 4_194_304]), 4_194_304),
    },
    network: {
      lossRate: some('loss', 0.7, random() * (rough ? 0.3 : 0.05)),
      duplicateRate: some('duplication', 0.5, random() * (rough ? 0.3 : 0.1)),
      delayMin: 1,
      delayMean: some('slow-network', 0.4, 5 + random() * (rough ? 30 : 10), 1 + random() * 3),
      strayRate: some('slow-network', 0.5, random() * (rough ? 0.2 : 0.05)),
      noticeRate: random() * 0.5,
      pathCapacity: Number.POSITIVE_INFINITY,
    },
    disk: {
      syncMin: 1,
      syncMean: some('slow-disk', 0.4, 5 + random() * (rough ? 40 : 15), 1 + random() * 2),
      applyMean: some('slow-disk', 0.4, 3 + random() * 30, 1),
      tornRate: some('torn-write', 0.7, random()),
      ...faultlessDisk,
    },
    lateFlushRate: some('late-flush', 0.5, random() * 0.8),
    driftMax: some('drift', 0.5, 3),
    skewMax: 0,
    hastyTimersRate: 0,
    suspendRate: 0,
    refusalRate: 0,
    isRestBroken: false,
    workPause: 3 + random() * 20,
    troublePause: rough ? 15 + random() * 70 : 40 + random() * 300,
    work: {
      propose: 10,
      membership: weight('membership', one([0, 1, 1, 4])),
      transfer: weight('transfer', one([0, 0.5, 2])),
      read: weight('read', one([0, 3, 6])),
      snapshot: weight('snapshot', one([0, 1, 3])),
      campaign: weight('campaign', one([0, 0, 0.3, 1])),
      'forget-leader': weight('campaign', one([0, 0, 0.3])),
      'lease-read': 0,
    },
    trouble: {
      split: weight('partition', one([0, 1, 2])),
      'one-way': weight('partition', one([0, 1, 2])),
      isolate: weight('partition', one([0, 1, 2])),
      heal: 2,
      crash: weight('crash', one([0, 1, 3])),
      'crash-leader': weight('crash', one([0, 1, 2])),
      'crash-all': weight('crash', one([0, 0, 0.3])),
      pause: weight('pause', one([0, 1])),
      clog: 0,
      reset: 0,
    },
    trailingEntries: one([0, 2, 10, 50]),
  }
  return withExitReports(
    withLeaseReads(withRareFaults(isChurning ? withElectionChurn(plan, random) : plan, without), without),
    without,
  )
}

/** Adds rare disk, network and clock faults. A separate random stream leaves the rest of the plan unchanged. */
function withRareFaults(plan: SimPlan, without: ReadonlySet<Ingredient>): SimPlan {
  const random = randomStreamFor(plan.seed, 4)
  const some = (ingredient: Ingredient, chance: number, value: number, otherwise = 0): number =>
    random() < chance && !without.has(ingredient) ? value : otherwise
  const { core, network, disk, trouble } = plan
  const clog = some('clog', 0.3, 1 + random())
  const pathCapacity = clog > 0 ? 2 + randomBelow(random, 19) : Number.POSITIVE_INFINITY
  // Without these options, nodes outside the healed quorum could disrupt every leader, or lead without being members.
  const isGuarded = core.preVote && core.checkQuorum && core.stepDownOnRemoval
  return {
    ...plan,
    network: { ...network, pathCapacity },
    disk: {
      ...disk,
      stallRate: some('stall', 0.3, random() * 0.05),
      syncFailRate: some('sync-failure', 0.3, random() * 0.02),
      latentRate: some('latent-error', 0.25, 0.1 + random() * 0.6),
      misdirectRate: some('misdirected-write', 0.25, 0.1 + random() * 0.6),
    },
    skewMax: some('skew', 0.3, random() * 0.5),
    hastyTimersRate: some('hasty-timers', 0.5, random()),
    isRestBroken: some('broken-rest', 0.5, 1) === 1 && isGuarded,
    trouble: { ...trouble, clog },
  }
}

/** Adds reports of dead processes, some of them false. Uses a separate random stream. */
function withExitReports(plan: SimPlan, without: ReadonlySet<Ingredient>): SimPlan {
  const random = randomStreamFor(plan.seed, 7)
  const isWanted = random() < 0.4
  const [refusalRate, reset] = [0.3 + random() * 0.7, 1 + random() * 2]
  if (!isWanted || without.has('refusal')) return plan
  return { ...plan, refusalRate, trouble: { ...plan.trouble, reset } }
}

/** Maximum clock skew with leases. Two clocks then differ by at most a tenth (lease.ts). */
const TRUSTED_SKEW = 0.05

/** Adds lease reads, and limits clock skew to what leases tolerate. Uses a separate random stream. */
function withLeaseReads(plan: SimPlan, without: ReadonlySet<Ingredient>): SimPlan {
  const random = randomStreamFor(plan.seed, 6)
  const isWanted = random() < 0.35
  const suspendRate = random() < 0.5 && !without.has('suspend') ? random() : 0
  const electionTick = plan.core.electionTick + 2 + randomBelow(random, 5)
  if (!isWanted || without.has('lease-read') || !plan.core.checkQuorum) return plan
  return {
    ...plan,
    core: { ...plan.core, electionTick, votePromise: (electionTick - 2) * TICK },
    skewMax: Math.min(plan.skewMax, TRUSTED_SKEW),
    suspendRate,
    work: { ...plan.work, 'lease-read': 6 },
  }
}

/** Combines a fast network, a slow disk and constant elections, so that writes complete several terms late. */
function withElectionChurn(plan: SimPlan, random: Random): SimPlan {
  return {
    ...plan,
    core: { ...plan.core, asyncStorageWrites: true },
    network: { ...plan.network, delayMean: 2, strayRate: 0 },
    disk: { ...plan.disk, syncMean: 15 + random() * 40, applyMean: 1 + random() * 50 },
    workPause: 4,
    troublePause: 30,
    work: { ...plan.work, campaign: 3 },
  }
}
