import type { RaftRunner, WaitOptions } from '../../../raft/runner/index.js'
import { type ControllerDeps, controllerLoop } from '../controllers/controller.js'
import type { Controller } from '../controllers/leadership.js'
import { planRoles, type RolesView } from './roles.js'
import type { ManagerRecord, VoterController } from './voter-controller.js'
import type { VotesStep } from './votes.js'

export interface RoleControllerDeps extends ControllerDeps {
  readonly raft: Pick<RaftRunner, 'status' | 'changeConf' | 'transferLeadership'>
  /** `all`: every manager votes once it has caught up. `chosen`: `voters` picks which ones do. */
  readonly votes: RolesView['votes']
  readonly voters?: Pick<VoterController, 'check'>
}

/** The polling interval while a step has to wait, for example for a learner to catch up. */
const recheckMs = 50

/** Reconciles the Raft configuration with the managers' records, one safe step at a time, and completes demotions. */
export function roleController(deps: RoleControllerDeps): Controller {
  /** Cached between changes of nodes, because a cluster may have thousands of workers. */
  let records: readonly ManagerRecord[] | undefined
  return controllerLoop(deps, {
    name: 'roles',
    wakeOn({ kind }) {
      if (kind === 'node') records = undefined
      return kind === 'node'
    },
    retryMs: 500,
    async round({ view, signal }) {
      records ??= [...view.nodes()].filter((node): node is ManagerRecord => node.role === 'manager' && node.raftId !== undefined)
      const { step, againMs } = planMembers(deps, records)
      if (step !== undefined) await carryOut(deps, step, signal)
      return { againMs }
    },
  })
}

/** The leader's next step, and the delay until it plans again. Without a delay, only a change of the records calls for that. */
export function planMembers(
  deps: Pick<RoleControllerDeps, 'votes' | 'voters'> & { readonly raft: Pick<RaftRunner, 'status'> },
  records: readonly ManagerRecord[],
): { readonly step?: VotesStep; readonly againMs: number | undefined } {
  const { raft, votes, voters } = deps
  const { id: self, conf, commitIndex, progress, quorum } = raft.status()
  const managers = records.map(({ id, raftId, becoming }) => ({ node: id, raftId, becoming }))
  const wanted = managers.filter(({ becoming }) => becoming !== 'worker')
  const leaving = managers.filter(({ becoming }) => becoming === 'worker')
  const responsive = new Set(quorum.answering)
  const voterCheck = voters?.check(records)
  const absent = voterCheck?.absent
  const step = planRoles({ self, conf, commitIndex, wanted, leaving, votes, absent, progress, responsive }) ?? voterCheck?.step
  if (step !== undefined) return { step, againMs: 0 }
  return { againMs: leaving.length === 0 && confMatchesRecords(wanted, conf, votes, absent) ? voterCheck?.againMs : recheckMs }
}

async function carryOut({ raft, store }: RoleControllerDeps, step: VotesStep, signal: AbortSignal): Promise<unknown> {
  switch (step.type) {
    case 'change':
      return await raft.changeConf({ changes: [step.change] }, untilDecided(signal))
    case 'hand-over':
      return await raft.transferLeadership(step.to)
    case 'remove':
      return await store.submit([{ op: 'node.remove', id: step.member.node }], { by: 'leader' })
    // The member has left Raft, so its demotion is recorded as complete.
    case 'release': {
      const { node: id, raftId } = step.member
      return await store.submit([{ op: 'node.become', id, role: 'worker', raftId }], { by: 'leader' })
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

function confMatchesRecords(
  wanted: readonly { readonly raftId: number }[],
  conf: { readonly voters: readonly number[]; readonly learners: readonly number[] },
  votes: RolesView['votes'],
  absent: RolesView['absent'],
): boolean {
  const isWaiting = votes === 'all' && conf.learners.some((id) => absent?.has(id) !== true)
  return !isWaiting && conf.voters.length + conf.learners.length === wanted.length
}
