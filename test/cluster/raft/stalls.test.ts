/**
 * Tests that a Raft follower causes no election after its event loop was blocked or its process suspended. `Processes` runs three
 * peers as child processes that replicate a sum. `honest` selects the system clock.
 */
import t from 'tap'
import { ids, Processes } from './processes.js'

for (const how of ['busy', 'stopped'] as const) {
  t.test(`a follower that was ${how} for several election timeouts begins no election`, async (t) => {
    const processes = new Processes(t, 'honest')
    const leader = await processes.leader()
    const stalledId = ids.find((id) => id !== leader.id) as number
    const before = await processes.request(stalledId, { type: 'read', consistency: 'linearizable', deadlineMs: 20_000 })
    if (how === 'busy') processes.send(stalledId, { type: 'stall', stallMs: 5_000 })
    else processes.signal(stalledId, 'SIGSTOP')
    // The election timeout is half a second. The other two peers keep committing writes during the stall.
    const until = performance.now() + 5_000
    let sum = 0
    while (performance.now() < until) sum = (await processes.request(leader.id, { type: 'add', add: 1 })).value ?? 0
    if (how === 'stopped') processes.signal(stalledId, 'SIGCONT')
    const after = await processes.request(stalledId, { type: 'read', consistency: 'linearizable', deadlineMs: 20_000 })
    t.equal(after.value, sum)
    t.equal(after.term, before.term)
    const still = await processes.request(leader.id, { type: 'add', add: 1 })
    t.match(still, { value: sum + 1, term: before.term })
  })
}
