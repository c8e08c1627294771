/**
 * Proves that the Raft simulator's fault types ("ingredients") matter: an injected bug is caught with that fault and missed
 * without it. `hooks` injects the bug, often as a subclass of the Raft core `RawNode`. `adjust` tunes the plan generated from
 * each seed.
 */
import t from 'tap'
import {
  type Ingredient,
  ingredients,
  type SimCoreConfig,
  type SimOptions,
  type SimPlan,
  simulate,
} from '../../../../lib/lab/sim/index.js'
import { type MemoryStorageStart, type Message, type Moment, RawNode } from '../../../../lib/raft/core/index.js'

interface InjectedBug extends Pick<SimOptions, 'hooks' | 'adjust'> {
  readonly name: string
  /** The fault type without which the bug goes unnoticed. */
  readonly needs: Ingredient
  /** Default: 100 seeds of 800 events. */
  readonly runs?: { readonly seeds: number; readonly eventsMax: number }
  /** The other ingredients, present in both runs. */
  readonly among: readonly Ingredient[]
}

const SEEDS = 100
const TICK = 10
const EVENTS = 800
/** Long enough for a leader to be paused and replaced several times. */
const longRuns = { seeds: 150, eventsMax: 3_000 }

/** Counts a vote from an earlier term as a vote in this term. */
class CountsOldVotes extends RawNode {
  override step(m: Message): void {
    const isOld = m.type === 'MsgVoteResp' && m.term < this.raft.term && this.raft.state === 'StateCandidate'
    super.step(isOld ? { ...m, term: this.raft.term } : m)
  }
}

/** Caps each acknowledgement at the lowest of all followers. This is safe, but stalls as soon as one follower is down. */
class WaitsForEverybody extends RawNode {
  readonly #acknowledged = new Map<number, number>()
  #term = 0
  override step(m: Message): void {
    if (m.type !== 'MsgAppResp' || m.reject || m.from === this.raft.id || m.term !== this.raft.term) {
      super.step(m)
      return
    }
    if (this.#term !== m.term) this.#acknowledged.clear()
    this.#term = m.term
    this.#acknowledged.set(m.from, Math.max(m.index, this.#acknowledged.get(m.from) ?? 0))
    const others = this.status().config.voters.filter((id) => id !== this.raft.id)
    const index = Math.min(...others.map((id) => this.#acknowledged.get(id) ?? 0))
    for (const from of others) if (this.#acknowledged.has(from)) super.step({ ...m, from, index })
  }
}

/** Measures its lease in ticks, which stop while it is paused. */
class CountsLeaseInTicks extends RawNode {
  #ticks = 0
  override tick(): void {
    this.#ticks++
    super.tick()
  }
  override heartbeatsLeave(): void {
    super.heartbeatsLeave(this.#moment)
  }
  override leaseIndex(): number | undefined {
    return super.leaseIndex(this.#moment)
  }
  get #moment(): Moment {
    return { monotonicMs: this.#ticks * 10, wallMs: this.#ticks * 10 }
  }
}

/** Checks its lease against the monotonic clock only, and ignores the wall clock. */
class TrustsOneClock extends RawNode {
  override leaseIndex({ monotonicMs }: Moment): number | undefined {
    return super.leaseIndex({ monotonicMs, wallMs: Number.NEGATIVE_INFINITY })
  }
}

/**
 * The less obvious fault types:
 * - `lease-read`: the leader serves reads alone while its time-limited lease lasts.
 * - `suspend`: a pause also stops the monotonic clock.
 * - `stall`: a disk sync takes as long as an election or more.
 * - `late-flush`: a node gathers more input before it writes and sends.
 * - `latent-error`, `misdirected-write`: after a restart, a log record is unreadable, or is found in place of another.
 * - `clog`: a network path is congested.
 * - `broken-rest`: only a minimal quorum is healed, and it must make progress.
 */
const bugs: readonly InjectedBug[] = [
  {
    name: 'a leader that measures its lease in ticks',
    needs: 'pause',
    among: ['lease-read'],
    adjust: withLeases,
    runs: longRuns,
    hooks: nodes((config) => new CountsLeaseInTicks(config)),
  },
  {
    name: 'a leader that trusts a clock that stopped during a suspend',
    needs: 'suspend',
    among: ['lease-read', 'pause'],
    adjust: withLeases,
    runs: longRuns,
    hooks: nodes((config) => new TrustsOneClock(config)),
  },
  {
    name: 'a group whose clocks differ by more than leases allow',
    needs: 'skew',
    among: ['lease-read', 'partition', 'transfer'],
    adjust: withLeases,
    runs: longRuns,
    // If node 1's clock is skewed at all, make it far too slow.
    hooks: { tickLength: (planned, node) => (node === 1 && planned !== TICK ? 4 * TICK : planned) },
  },
  {
    name: 'a node that treats a slow write as durable',
    needs: 'stall',
    among: ['late-flush', 'snapshot'],
    hooks: { diskAnswers: 'after-a-while' },
  },
  {
    name: 'a node that goes on after a failed sync',
    needs: 'sync-failure',
    among: ['late-flush', 'snapshot'],
    hooks: { syncFailure: 'goes-unnoticed' },
  },
  {
    name: 'a node that silently truncates its log at an unreadable sector',
    needs: 'latent-error',
    among: ['crash'],
    adjust: withCrashes,
    hooks: { readDamaged: (start, { index }) => cutBefore(start, index) },
  },
  {
    name: 'a node that comes back empty under its old id',
    needs: 'latent-error',
    among: ['crash'],
    adjust: withCrashes,
    hooks: { readDamaged: (start) => cutBefore({ ...start, hardState: { term: 0, vote: 0, commit: 0 } }, 0) },
  },
  {
    name: 'a log reader that checks the content of a record but not its position',
    needs: 'misdirected-write',
    among: ['crash'],
    adjust: withCrashes,
    hooks: {
      readDamaged: (start, damage) => (damage.type === 'misdirected' ? misread(start, damage.index, damage.place) : undefined),
    },
  },
  {
    name: 'a candidate that counts votes of earlier terms',
    needs: 'clog',
    among: [],
    adjust: (plan) => ({ ...plan, nodes: 3, troublePause: 20, core: { ...plan.core, preVote: false, checkQuorum: false } }),
    hooks: nodes((config) => new CountsOldVotes(config)),
  },
  {
    name: 'a leader that waits for everybody',
    needs: 'broken-rest',
    among: [],
    adjust: (plan) => ({ ...plan, nodes: 3, core: { ...plan.core, disableProposalForwarding: false } }),
    hooks: nodes((config) => new WaitsForEverybody(config)),
  },
]

function nodes(createCore: (config: SimCoreConfig) => RawNode): NonNullable<SimOptions['hooks']> {
  return { createCore }
}

/**
 * Three nodes with leases and short delays. `trouble` holds the relative frequency of each fault. `workPause` and `troublePause`
 * are the mean times between requests and between faults.
 */
function withLeases(plan: SimPlan): SimPlan {
  // This seed's plan has no leases, so skip its run.
  if (plan.core.votePromise === 0) return { ...plan, eventsMax: 1 }
  return {
    ...plan,
    nodes: 3,
    workPause: 20,
    suspendRate: Math.ceil(plan.suspendRate),
    troublePause: 200,
    disk: { ...plan.disk, syncMean: 1 },
    trouble: {
      ...plan.trouble,
      split: 0,
      'one-way': 0,
      isolate: 3 * Math.sign(plan.trouble.isolate),
      pause: 2 * Math.sign(plan.trouble.pause),
    },
  }
}

function withCrashes(plan: SimPlan): SimPlan {
  return { ...plan, nodes: 3, troublePause: 30, trouble: { ...plan.trouble, crash: 3, 'crash-leader': 1, 'crash-all': 0 } }
}

/** The disk contents without the entries from `index` on. */
function cutBefore(start: MemoryStorageStart, index: number): MemoryStorageStart {
  const { term = 0, vote = 0, commit = 0 } = start.hardState ?? {}
  const first = start.snapshot?.index ?? 0
  const entries = start.entries?.filter((entry) => entry.index < index) ?? []
  return { ...start, entries, hardState: { term, vote, commit: Math.max(first, Math.min(commit, first + entries.length)) } }
}

/** Like `cutBefore`, but the entry for `index` has overwritten the one at `position`. */
function misread(start: MemoryStorageStart, index: number, position: number): MemoryStorageStart {
  const found = start.entries?.find((entry) => entry.index === index)
  const retained = cutBefore(start, index)
  const entries =
    retained.entries?.map((entry) => (entry.index === position && found ? { ...found, index: position } : entry)) ?? []
  return { ...retained, entries }
}

/** Describes the first seed whose run violates an invariant. Empty if none does. */
function firstNoticed(
  present: readonly Ingredient[],
  { hooks, adjust, runs = { seeds: SEEDS, eventsMax: EVENTS } }: InjectedBug,
): string {
  const without = ingredients.filter((ingredient) => !present.includes(ingredient))
  for (let seed = 1; seed <= runs.seeds; seed++) {
    const verdict = simulate({
      seed,
      eventsMax: runs.eventsMax,
      without,
      ...(hooks === undefined ? {} : { hooks }),
      ...(adjust === undefined ? {} : { adjust }),
    })
    if (verdict.outcome !== 'held') return `seed ${seed} step ${verdict.step} ${verdict.check}: ${verdict.message}`
  }
  return ''
}

for (const bug of bugs) {
  t.test(`${bug.name} is caught only with '${bug.needs}'`, (t) => {
    const found = firstNoticed([...bug.among, bug.needs], bug)
    t.not(found, '', found)
    t.equal(firstNoticed(bug.among, bug), '', 'without that kind of fault nobody notices')
    t.end()
  })
}

t.test('correct nodes pass the runs that the injected bugs fail', (t) => {
  for (const { hooks, ...honest } of bugs) {
    const { needs, among } = honest
    t.ok(hooks, 'there is an injected bug to omit')
    t.equal(firstNoticed([...among, needs], honest), '', needs)
  }
  t.end()
})
