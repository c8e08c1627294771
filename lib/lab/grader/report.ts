/**
 * The requests and results of the grader, which tests a student's Raft in four stages. A failure's `story` is the numbered list
 * of steps that leads to it. `skein lab check --format json` prints these objects.
 */

export const stages = ['election', 'replication', 'persistence', 'snapshots'] as const
export type GraderStage = (typeof stages)[number]

/** Everything that can fail a stage. Sections and figures are those of the extended Raft paper. */
export const gradedProperties = {
  'election-safety': 'Election Safety: at most one leader can be elected in a term (§5.2)',
  'log-matching': 'Log Matching: an index and a term identify one entry, and all entries before it (§5.3)',
  'leader-completeness': 'Leader Completeness: a committed entry is in the log of every later leader (§5.4)',
  'state-machine-safety': 'State Machine Safety: all servers apply the same commands, in order, once each (§5.4.3)',
  'one-vote': 'One vote: a server votes for at most one candidate in a term (§5.2)',
  'repeated-vote': 'Repeated vote: a server grants its vote again to the candidate that it has voted for (Figure 2)',
  'majority-vote': 'Majority: a candidate leads only with the votes of a majority in its term (§5.2)',
  'current-term': "Terms: a server's term never falls, it takes every newer term, and it refuses requests of older terms (§5.1)",
  'election-restriction': 'Election restriction: a server votes only for a log at least as up-to-date as its own (§5.4.1)',
  'acknowledged-entries': 'Acknowledged entries: a server keeps them, unless a later leader lacks them (§5.3)',
  'commit-rule': 'Commit rule: an entry commits once a majority has it, or a later one, of the current term (§5.4.2)',
  'commit-index': 'commitIndex: a lower leaderCommit does not take it back (Figure 2)',
  'election-timeout': 'Election timeout: a server that has no leader and grants no vote starts an election (§5.2)',
  'timer-reset': 'Timer reset: a server starts no election while it hears its leader or grants votes (§5.2)',
  compaction: 'Log compaction: a snapshot replaces the entries that it covers (§7)',
  'outside-state': 'Persistent state: only what a server has stored survives its crash (Figure 2)',
  liveness: 'Liveness: a majority on a healthy network keeps a leader, and applies new commands (§2)',
  interface: 'The file follows the interface that the starter describes',
  load: 'The file can be loaded',
  error: 'The code throws no error',
  exit: 'The code does not end its process',
  flood: 'The code stays within the limits on messages, timers and output',
  time: 'The code stays within the limits on time',
  memory: 'The code stays within the limit on memory',
} as const
export type GradedProperty = keyof typeof gradedProperties

export interface RuleViolation {
  readonly property: GradedProperty
  readonly message: string
}

export interface StoryStep {
  /** Counts from 1. Null for a remark between steps. */
  readonly step: number | null
  readonly text: string
  /** The state of the server that acted, if it has changed. */
  readonly state?: string
  /** What the code printed during the step. */
  readonly printed?: readonly string[]
  /** The rule of the paper that this step breaks. */
  readonly mistake?: string
}

export interface StageFailure extends RuleViolation {
  /** The violated property's description, from `gradedProperties`. */
  readonly claim: string
  /** Null if the file failed before any run. */
  readonly seed: number | null
  readonly scenario: string | null
  /** An earlier step that broke a rule, and so led to this failure. */
  readonly mistake: RuleViolation | null
  readonly story: readonly StoryStep[]
}

export interface StageResult {
  readonly stage: GraderStage
  readonly passed: boolean
  readonly failure: StageFailure | null
  /** The whole run, if it was asked for. */
  readonly trace?: readonly StoryStep[]
}

export interface SeedRange {
  readonly from: number
  readonly count: number
}

export interface StageRequest {
  readonly stage: GraderStage
  readonly seeds: SeedRange
  /** Also returns every step of the first seed. */
  readonly isTraced: boolean
}

/**
 * This many seeds cover all scripted scenarios, and over 100 runs of random faults. A correct Raft passes a stage in about two
 * seconds.
 */
export const seedsDefault = 400

/** A failure without a story. */
export function failedWith(stage: GraderStage, { property, message }: RuleViolation, seed: number | null = null): StageResult {
  const failure = { property, claim: gradedProperties[property], message, seed, scenario: null, mistake: null, story: [] }
  return { stage, passed: false, failure }
}
