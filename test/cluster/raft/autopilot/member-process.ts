/**
 * A Raft peer that runs as a child process, so that a test can kill it. Its autopilot replaces dead voters with learners. Raft
 * frames and the test's requests pass over the IPC channel to the parent.
 */
import { Raft } from '../../../../lib/raft/raft.js'
import { SumMachine } from '../../../unit/raft/raft-group.js'

export interface MemberOptions {
  readonly id: number
  readonly dir: string
  /** The first voters; others wait to be added. */
  readonly bootstrap?: readonly number[]
}

export type MemberRequest =
  | { readonly type: 'frame'; readonly from: number; readonly frame: string }
  | { readonly type: 'add-learner'; readonly id: number }
  | { readonly type: 'add'; readonly add: number }

export type ChildMessage =
  | { readonly type: 'frame'; readonly to: number; readonly frame: string }
  | { readonly type: 'members'; readonly voters: readonly number[]; readonly learners: readonly number[] }
  | { readonly type: 'leads'; readonly term: number }
  | { readonly type: 'answer'; readonly value: number }

const { id, dir, bootstrap } = JSON.parse(process.argv[2] ?? '') as MemberOptions
const sendToParent = (message: ChildMessage): void => void process.send?.(message)
const raft = await Raft.open({
  id,
  dir,
  ...(bootstrap && { bootstrap }),
  clusterId: 'autopilot',
  stateMachine: new SumMachine(),
  tickMs: 30,
  autopilot: { voters: 3, stableMs: 200, deadMs: 1_000 },
  transport: {
    send: (to, frame) => {
      sendToParent({ type: 'frame', to, frame: Buffer.from(frame).toString('base64') })
      return true
    },
    sendSnapshotPiece: () => Promise.reject(new Error('no snapshots here')),
  },
})
raft.observe((event) => {
  if (event.type === 'conf') sendToParent({ type: 'members', voters: event.conf.voters, learners: event.conf.learners })
  else if (event.role === 'leader') sendToParent({ type: 'leads', term: event.term })
})

process.on('message', (message: MemberRequest) => {
  switch (message.type) {
    case 'frame':
      raft.receive(message.from, Buffer.from(message.frame, 'base64'))
      return
    case 'add-learner':
      void raft.addLearner(message.id).then(() => sendToParent({ type: 'answer', value: message.id }))
      return
    case 'add':
      void raft.apply({ add: message.add }).then((value) => sendToParent({ type: 'answer', value }))
  }
})
process.on('disconnect', () => process.exit())
raft.start()
