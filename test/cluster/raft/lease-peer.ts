/**
 * A Raft peer that runs as a child process, so that tests can suspend or stall it. It uses lease reads, which a leader serves
 * without contacting a quorum while its followers have promised not to vote. Its state machine sums the numbers of `add`
 * requests.
 *
 * Raft frames and the test's requests pass over the IPC channel to the parent. The arguments are its id, all ids, and the clock
 * to use: `dreaming` selects `pausingClock`.
 */
import type { Clock } from '../../../lib/base/clock.js'
import { SkeinError } from '../../../lib/base/errors.js'
import { systemClock } from '../../../lib/base/system.js'
import { Raft } from '../../../lib/raft/raft.js'
import { SumMachine } from '../../unit/raft/raft-group.js'

export type LeasePeerRequest =
  | { readonly type: 'frame'; readonly from: number; readonly frame: string }
  | { readonly type: 'add'; readonly requestId: number; readonly add: number }
  | {
      readonly type: 'read'
      readonly requestId: number
      readonly consistency: 'lease' | 'linearizable'
      readonly deadlineMs: number
    }
  /** Blocks the event loop, which delays later messages. */
  | { readonly type: 'stall'; readonly stallMs: number }

export type ChildMessage =
  | { readonly type: 'frame'; readonly to: number; readonly frame: string }
  | { readonly type: 'role'; readonly leader: number; readonly term: number; readonly isLeader: boolean }
  | {
      readonly type: 'answer'
      readonly requestId: number
      readonly value?: number
      readonly code?: string
      readonly term: number
      readonly readsByLease: number
    }

/** A clock that stops while the process is stopped, and is therefore unsafe for leases. */
function pausingClock(): Clock {
  let [elapsedMs, last] = [0, performance.now()]
  const readTime = () => {
    const now = performance.now()
    elapsedMs += Math.min(now - last, 20)
    last = now
    return elapsedMs
  }
  setInterval(readTime, 5).unref()
  return { ...systemClock, now: readTime, wallMs: readTime }
}

const [id, ids, clockName] = [Number(process.argv[2]), (process.argv[3] ?? '').split(',').map(Number), process.argv[4]]
const sendToParent = (message: ChildMessage): void => void process.send?.(message)
const machine = new SumMachine()
const raft = await Raft.open({
  id,
  clusterId: 'lease',
  bootstrap: ids,
  stateMachine: machine,
  leaseReads: true,
  // Keep the whole log, so that a resumed peer never needs a snapshot.
  snapshotEveryEntries: 1e9,
  tickMs: 50,
  ...(clockName === 'dreaming' ? { clock: pausingClock() } : {}),
  transport: {
    send: (to, frame) => {
      sendToParent({ type: 'frame', to, frame: Buffer.from(frame).toString('base64') })
      return true
    },
    sendSnapshotPiece: async () => {
      throw new Error('no snapshots here')
    },
  },
})
raft.observe((event) => {
  if (event.type === 'role')
    sendToParent({ type: 'role', leader: event.leader, term: event.term, isLeader: event.role === 'leader' })
})

async function respond(requestId: number, work: Promise<number>): Promise<void> {
  const outcome = await work.then(
    (value) => ({ value }),
    (error: unknown) => ({ code: error instanceof SkeinError ? error.code : String(error) }),
  )
  sendToParent({ type: 'answer', requestId, ...outcome, term: raft.status().term, readsByLease: raft.metrics().readsByLease })
}

process.on('message', (message: LeasePeerRequest) => {
  switch (message.type) {
    case 'frame':
      raft.receive(message.from, Buffer.from(message.frame, 'base64'))
      return
    case 'add':
      void respond(message.requestId, raft.apply({ add: message.add }))
      return
    case 'read': {
      const { requestId, consistency, deadlineMs } = message
      void respond(
        requestId,
        raft.read(() => machine.sum, { consistency, deadlineMs }),
      )
      return
    }
    case 'stall': {
      const until = performance.now() + message.stallMs
      while (performance.now() < until);
    }
  }
})
process.on('disconnect', () => process.exit())
raft.start()
