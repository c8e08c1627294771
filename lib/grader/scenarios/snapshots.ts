import type { Message } from '../actions.js'
import type { Director, Scenario } from '../director.js'

export const snapshotScenarios: readonly Scenario[] = [
  {
    name: 'an old snapshot arrives after newer entries',
    play(d) {
      const { a, b, voters } = d.cast
      leaveBehind(d, d.round % 6 === 5 ? 24 : d.some(1, 3))
      d.commit(a, [b])
      const old = d.world.messages.filter(isSnapshotRequest)
      d.commit(a, [b, ...voters.slice(1)], d.some(1, 2))
      if (d.round % 4 < 3) letApply(d)
      if (d.round > 1 && d.chance(0.5)) d.snapshot(b)
      for (const request of old.slice(0, 1)) d.deliver(request)
      if (d.round > 1 && d.chance(0.5)) d.restart(b)
      d.elect(b, d.allBut(a))
    },
  },
  {
    name: 'a snapshot arrives after the follower has caught up by entries',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.submit(a, d.some(1, 2))
      d.wake(a)
      const slow = d.requests(a, [b])
      d.replicate(a, voters)
      if (d.world.commits.latest.number < d.world.commands) d.wake(a)
      d.snapshot(a)
      const late = d.wake(a).filter(isSnapshotRequest)
      d.loseAll()
      for (const request of slow) d.exchange(request)
      d.loseAll()
      d.commit(a, [b, ...voters.slice(1)], d.some(1, 2))
      if (d.round % 4 < 3) letApply(d)
      for (const request of late) d.deliver(request)
      d.elect(b, d.allBut(a))
    },
  },
  {
    name: "a snapshot covers only the beginning of a follower's log",
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.submit(a, d.some(1, 3))
      const early = d.requests(a, voters)
      d.submit(a, d.some(1, 3))
      for (const request of d.requests(a, [b])) d.deliver(request)
      for (const request of early) d.exchange(request)
      d.snapshot(a)
      d.loseAll()
      for (const request of d.wake(a).filter(isSnapshotRequest)) d.deliver(request)
      d.elect(b, d.allBut(a))
    },
  },
  {
    name: 'a follower crashes right after it has installed a snapshot',
    play(d) {
      const { a, b } = d.cast
      leaveBehind(d, d.some(1, 3))
      for (const request of d.wake(a).filter(isSnapshotRequest)) d.exchange(request, d.round % 4 < 2 ? 'reply' : 'store')
      d.elect(b, d.allBut(a))
    },
  },
  {
    name: 'a snapshot replaces a diverged log',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.submit(a, d.some(4, 8))
      d.elect(b, voters)
      d.commit(b, voters, d.some(1, 5))
      d.heartbeat(b, voters)
      for (const id of [b, ...voters]) d.snapshot(id)
      d.loseAll()
      d.heartbeat(b, [a])
      d.elect(a, voters)
    },
  },
  {
    name: 'a follower is far behind, and then all servers restart from snapshots',
    play(d) {
      leaveBehind(d, d.round < 2 ? 24 : d.some(1, 5))
      d.settle()
      for (const id of d.all) if (d.round === 0 || d.chance(0.7)) d.snapshot(id)
      for (const id of d.all) d.restart(id)
    },
  },
]

function isSnapshotRequest({ rpc, replyTo }: Message): boolean {
  return rpc.kind === 'installSnapshot' && replyTo === undefined
}

/** `b` learns the leader's commitIndex, and gets a moment in case it applies entries from a timer. */
function letApply(d: Director): void {
  const { a, b } = d.cast
  d.heartbeat(a, [b])
  d.wait(b, Math.ceil(d.world.options.timeoutMs / 8))
}

/** The leader commits without `b`, and takes a snapshot. */
function leaveBehind(d: Director, commands: number): void {
  const { a, voters } = d.cast
  d.install(a)
  d.commit(a, voters, commands)
  if (d.world.commits.latest.number < d.world.commands) d.wake(a)
  d.snapshot(a)
  d.loseAll()
}
