import type { Clock } from '../../base/clock.js'
import { Autopilot, type Look, resolveAutopilotOptions } from '../../raft/autopilot/index.js'
import type { RaftRunner } from '../../raft/runner/index.js'
import type { Duty } from '../duties/leadership.js'

export interface VoterKeeperWorld {
  readonly clock: Clock
  readonly raft: Pick<RaftRunner, 'status' | 'changeConf'>
  /** The desired number of voters. */
  readonly voters: number
  readonly electionMs: number
}

/** In election timeouts: how long a manager must be caught up before it votes, and silent before it counts as dead. */
const stableElections = 2
const deadElections = 30

/**
 * Keeps the desired number of live voters. The other managers are spare learners. A dead voter becomes a learner, because only
 * an operator removes nodes. If it returns, it waits for the next vacancy.
 */
export class VoterKeeper implements Duty {
  readonly name = 'voters'
  readonly #world: VoterKeeperWorld
  readonly #autopilot: Autopilot
  readonly #heardAtMs = new Map<number, number>()

  constructor(world: VoterKeeperWorld) {
    this.#world = world
    const { clock, raft, voters, electionMs } = world
    const times = { stableMs: stableElections * electionMs, deadMs: deadElections * electionMs }
    this.#autopilot = new Autopilot({
      clock,
      options: resolveAutopilotOptions({ voters, ...times }, electionMs),
      look: () => this.#look(),
      carryOut: async ({ act, id }) =>
        void (await raft.changeConf({ changes: [{ type: act === 'promote' ? 'v' : 'l', nodeId: id }] })),
    })
  }

  start(): void {
    this.#autopilot.start()
  }

  stop(): Promise<void> {
    return this.#autopilot.stop()
  }

  #look(): Look | undefined {
    const { clock, raft } = this.#world
    const { id: self, role, term, conf, commitIndex, progress, quorum } = raft.status()
    if (role !== 'leader') return undefined
    const isHeard = (id: number): boolean => quorum.answering.includes(id) || progress.get(id)?.recentActive === true
    for (const id of progress.keys()) if (isHeard(id)) this.#heardAtMs.set(id, clock.now())
    return { self, term, conf, commitIndex, progress, heardAtMs: (id) => this.#heardAtMs.get(id) }
  }
}
