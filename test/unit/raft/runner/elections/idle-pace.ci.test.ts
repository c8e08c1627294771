/**
 * Tests `restsWhenIdle`, with which an idle Raft group sends fewer heartbeats, and its effect on failover. Three peers run in
 * virtual time, which `time.run` advances until a promise settles.
 */
import t from 'tap'
import { pause } from '../../../../../lib/base/pause.js'
import { RaftRunner } from '../../../../../lib/raft/runner/raft-runner.js'
import { Time } from '../../../../simulation/drill/simulated/time.js'

const ids = [1, 2, 3]
const bootstrap = { voters: ids, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }

async function idleGroup(seed: number, restsWhenIdle: boolean) {
  const time = new Time(seed)
  const { clock, random } = time
  // `cut` is the id of a disconnected peer, and `deaf` that of a peer that can send but not receive. 0 means none.
  const net = { frames: 0, cut: 0, deaf: 0 }
  const open = (id: number) =>
    RaftRunner.open({
      ...{ id, clusterId: 'idle', bootstrap, clock, random, restsWhenIdle },
      stateMachine: { appliedIndex: 0, apply() {}, applied() {}, async *snapshot() {}, async restore() {} },
      transport: {
        send(to, frame) {
          net.frames++
          if (net.cut !== id && net.cut !== to && net.deaf !== to) clock.after(1, () => runners[to - 1]?.receive(id, frame))
          return true
        },
        sendSnapshotPiece: () => Promise.reject(new Error('no snapshot is needed')),
      },
    })
  const runners: RaftRunner[] = await time.run(Promise.all(ids.map(open)))
  const pass = (ms: number) => time.run(pause(clock, ms))
  for (const runner of runners) await pass(time.between(1, 100)).then(() => runner.start())
  await pass(time.between(4_000, 5_000))
  const leaders = () => runners.filter((each) => each.leadership().role === 'leader')
  const stop = async () => void (await time.run(Promise.all(runners.map((each) => each.stop()))))
  return { time, net, pass, leaders, leader: leaders()[0] as RaftRunner, [Symbol.asyncDispose]: stop }
}

t.test('an idle group sends a third of the frames, and a write waits for no timer', async (t) => {
  await using group = await idleGroup(1, true)
  const { net, pass, time, leader } = group
  net.frames = 0
  await pass(30_000)
  // One round every 300 ms instead of every 100 ms, each with two heartbeats and two responses.
  t.equal(net.frames, 400)
  const beganMs = time.nowMs
  await time.run(leader.propose(Uint8Array.of(1)))
  t.equal(time.nowMs - beganMs, 2)
})

t.test('half a second of silence causes no election', async (t) => {
  await using group = await idleGroup(2, true)
  const { id, term } = group.leader.status()
  for (let round = 0; round < 30; round++) {
    group.net.cut = id
    await group.pass(500)
    group.net.cut = 0
    await group.pass(group.time.between(1_000, 2_000))
  }
  t.match(group.leader.status(), { term, role: 'leader' })
})

t.test('restsWhenIdle does not slow the replacement of a disconnected leader', async (t) => {
  async function meanFailoverMs(rests: boolean): Promise<number> {
    const seeds = 60
    let totalMs = 0
    for (let seed = 0; seed < seeds; seed++) {
      await using group = await idleGroup(seed, rests)
      group.net.cut = group.leader.status().id
      for (; group.leaders().every((each) => each === group.leader); totalMs += 20) await group.pass(20)
      await group.pass(1_500)
      t.equal(group.leaders().length, 1, 'the old leader has stepped down')
    }
    return totalMs / seeds
  }
  const [resting, ticking] = [await meanFailoverMs(true), await meanFailoverMs(false)]
  t.ok(resting <= 1.05 * ticking, `${resting} ms with rests, and ${ticking} ms without`)
})

t.test('after a recent stall of the leader, followers tolerate a longer one, up to a limit', async (t) => {
  // The leader first stalls for 650 ms. Columns: how long it then runs normally, the length of its second stall, and whether it
  // is replaced.
  for (const [punctualMs, stallMs, isReplaced] of [
    [1_000, 1_400, false],
    [1_000, 2_500, true],
    [15_000, 1_400, true],
  ] as const) {
    await using group = await idleGroup(3, true)
    const { net, pass, leader } = group
    net.cut = leader.status().id
    await pass(650)
    net.cut = 0
    await pass(punctualMs)
    net.cut = leader.status().id
    await pass(stallMs)
    const hasSuccessor = group.leaders().some((each) => each !== leader)
    t.equal(hasSuccessor, isReplaced, `silent for ${stallMs} ms, ${punctualMs} ms after a stall`)
  }
})

t.test('the vote requests of a leader that has stepped down do not count as heartbeats', async (t) => {
  for (let seed = 0; seed < 10; seed++) {
    await using group = await idleGroup(seed, true)
    const { net, pass, leader } = group
    net.cut = leader.status().id
    await pass(650)
    Object.assign(net, { cut: 0, deaf: leader.status().id })
    await pass(10_000)
    t.equal(group.leaders().filter((each) => each !== leader).length, 1)
  }
})
