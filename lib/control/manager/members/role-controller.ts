import type { Store, SubmitOptions } from '../../../protocol/store/store.js'
import { isJoint } from '../../../raft/core/membership.js'
import type { RaftRunner } from '../../../raft/runner/index.js'
import { type ControllerDeps, controllerLoop } from '../controllers/controller.js'
import type { Controller } from '../controllers/leadership.js'
import type { ManagerRecord } from './electorate.js'
import { planRoles } from './roles.js'
import type { VoterCheck, VoterController, VotesStep } from './voter-controller.js'

export interface MemberDeps {
  readonly raft: Pick<RaftRunner, 'status' | 'changeConf' | 'transferLeadership'>
  readonly store: Pick<Store, 'submit'>
  readonly votes: Pick<VoterController, 'check'>
  managerRecords(): readonly ManagerRecord[]
}

/** The polling interval while a step has to wait, for example until the quorum allows a removal. */
const recheckMs = 50

/** Reconciles the Raft configuration with the managers' records, one safe step at a time, and completes demotions. */
export function roleController(deps: ControllerDeps & MemberDeps): Controller {
  return controllerLoop(deps, {
    name: 'roles',
    wakeOn: ['node', 'cluster'],
    retryMs: 500,
    async round({ signal }) {
      const { step, againMs } = planMembers(deps)
      // A change in the log may commit at any time, and Raft accepts no other until then. A deadline would only cause retries.
      if (step !== undefined) await carryOut(deps, step, { deadlineMs: Number.POSITIVE_INFINITY, signal })
      return { againMs }
    },
  })
}

/** The leader's next step, and the delay until it plans again. Without a delay, only a change of the records calls for that. */
export function planMembers(
  deps: Pick<MemberDeps, 'votes' | 'managerRecords'> & { readonly raft: Pick<RaftRunner, 'status'> },
): VoterCheck {
  const { id: self, conf, quorum } = deps.raft.status()
  if (isJoint(conf)) return { againMs: recheckMs }
  const managers = deps.managerRecords().map(({ id, raftId, becoming }) => ({ node: id, raftId, becoming }))
  const wanted = managers.filter(({ becoming }) => becoming !== 'worker')
  const leaving = managers.filter(({ becoming }) => becoming === 'worker')
  const step = planRoles({ self, conf, wanted, leaving, responsive: new Set(quorum.answering) })
  if (step !== undefined) return { step, againMs: 0 }
  const check = deps.votes.check()
  if (check.step !== undefined) return { step: check.step, againMs: 0 }
  const isWaiting = leaving.length > 0 || conf.voters.length + conf.learners.length !== wanted.length
  return isWaiting ? { againMs: recheckMs } : check
}

/** A stopping leader takes these steps itself. They include a release, because no change of voters is planned while one is due. */
export function isForStoppingLeader({ type }: VotesStep): boolean {
  return type === 'change' || type === 'release'
}

export async function carryOut(
  { raft, store }: MemberDeps,
  step: VotesStep,
  wait: Pick<SubmitOptions, 'deadlineMs' | 'signal'>,
): Promise<unknown> {
  switch (step.type) {
    case 'change':
      return await raft.changeConf({ changes: step.changes }, wait)
    case 'hand-over':
      return await raft.transferLeadership(step.to)
    // A manager without a directory never returns, so the cluster need not remember that it may join again.
    case 'forget': {
      const { id, isEphemeral } = step.member
      return await store.submit([isEphemeral ? { op: 'node.remove', id } : { op: 'manager.forget', id }], { by: 'leader' })
    }
    // The member has left Raft, so its demotion is recorded as complete.
    case 'release': {
      const { node: id, raftId } = step.member
      return await store.submit([{ op: 'node.become', id, role: 'worker', raftId }], { ...wait, by: 'leader' })
    }
  }
}
