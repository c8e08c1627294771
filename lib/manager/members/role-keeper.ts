import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { RaftRunner, WaitOptions } from '../../raft/runner/index.js'
import type { Store } from '../../store/store.js'
import type { Keeper } from '../keepers/leadership.js'
import { planRoles, type RolesView } from './roles.js'
import type { ManagerRecord, VoterKeeper } from './voter-keeper.js'
import type { VotesStep } from './votes.js'

export interface RoleKeeperWorld {
  readonly clock: Clock
  readonly store: Pick<Store, 'view' | 'onChange' | 'submit'>
  readonly raft: Pick<RaftRunner, 'status' | 'changeConf' | 'transferLeadership'>
  /** As in `RolesView`. */
  readonly votes: RolesView['votes']
  readonly voters?: Pick<VoterKeeper, 'look'>
  log(words: string, detail: object): void
}

/** The polling interval while a step has to wait, for example for a learner to catch up. */
const lookAgainMs = 50
/** The delay before retrying a failed change. */
const retryMs = 500

/** Reconciles the Raft configuration with the managers' records, one safe step at a time, and completes demotions. */
export class RoleKeeper implements Keeper {
  readonly name = 'roles'
  readonly #world: RoleKeeperWorld
  #unsubscribe: (() => void) | undefined
  #cancelTimer: (() => void) | undefined
  #work: Promise<void> | undefined
  #again = false
  /** Cached between changes of nodes, because a cluster may have thousands of workers. */
  #managers: readonly ManagerRecord[] | undefined
  readonly #stopping = new AbortController()

  constructor(world: RoleKeeperWorld) {
    this.#world = world
  }

  start(): void {
    this.#unsubscribe = this.#world.store.onChange((changes) => {
      if (changes.length > 0 && !changes.some(({ kind }) => kind === 'node')) return
      this.#managers = undefined
      this.#wake()
    })
    this.#wake()
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#unsubscribe?.()
    this.#cancelTimer?.()
    await this.#work
  }

  #wake(): void {
    // A step in progress may have missed this change, so run another step afterwards.
    this.#again = this.#work !== undefined
    if (this.#stopping.signal.aborted || this.#again) return
    this.#cancelTimer?.()
    this.#work = this.#step().then((againMs) => {
      this.#work = undefined
      if (this.#stopping.signal.aborted) return
      if (this.#again) this.#wake()
      else if (againMs !== undefined) this.#cancelTimer = this.#world.clock.after(againMs, () => this.#wake())
    })
  }

  /** Returns the delay until the next step, or undefined if only a change of the records calls for one. Never rejects. */
  async #step(): Promise<number | undefined> {
    const { raft, store, votes, voters, log } = this.#world
    const { id: self, conf, commitIndex, progress, quorum } = raft.status()
    this.#managers ??= [...store.view().nodes()].filter(
      (node): node is ManagerRecord => node.role === 'manager' && node.raftId !== undefined,
    )
    const managers = this.#managers.map(({ id, raftId, becoming }) => ({ node: id, raftId, becoming }))
    const wanted = managers.filter(({ becoming }) => becoming !== 'worker')
    const leaving = managers.filter(({ becoming }) => becoming === 'worker')
    const answering = new Set(quorum.answering)
    const finding = voters?.look(this.#managers)
    const absent = finding?.absent
    const step = planRoles({ self, conf, commitIndex, wanted, leaving, votes, absent, progress, answering }) ?? finding?.step
    if (step === undefined) return leaving.length === 0 && equal(wanted, conf, votes, absent) ? finding?.againMs : lookAgainMs
    try {
      await this.#carryOut(step)
      return 0
    } catch (error) {
      log('a membership change did not go through', { step, why: messageOf(error) })
      return retryMs
    }
  }

  async #carryOut(step: VotesStep): Promise<unknown> {
    const { raft, store } = this.#world
    switch (step.type) {
      case 'change':
        return await raft.changeConf({ changes: [step.change] }, untilDecided(this.#stopping.signal))
      case 'hand-over':
        return await raft.transferLeadership(step.to)
      case 'remove':
        return await store.submit([{ op: 'node.remove', id: step.member.node }], { by: 'leader' })
      case 'release': {
        const { node: id, raftId } = step.member
        return await store.submit([{ op: 'node.become', id, role: 'worker', raftId }], { by: 'leader' })
      }
    }
  }
}

/**
 * Waits for as long as this peer leads. A change in the log may commit at any time, and Raft accepts no other change until then.
 * A deadline would only cause useless retries and delay noticing the commit.
 */
function untilDecided(signal: AbortSignal): WaitOptions {
  return { deadlineMs: Number.POSITIVE_INFINITY, signal }
}

function equal(
  wanted: readonly { readonly raftId: number }[],
  conf: { readonly voters: readonly number[]; readonly learners: readonly number[] },
  votes: RolesView['votes'],
  absent: RolesView['absent'],
): boolean {
  const isWaiting = votes === 'all' && conf.learners.some((id) => absent?.has(id) !== true)
  return !isWaiting && conf.voters.length + conf.learners.length === wanted.length
}
