/**
 * Tests that a leader change in a large cluster marks no worker down and changes no task. The new leader rate-limits
 * registrations, so admitting all workers takes longer than the pause tolerance, after which a node without heartbeats is
 * normally down.
 */
import t, { type Test } from 'tap'
import { isSkeinError } from '../../../../lib/base/errors.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { Dispatcher } from '../../../../lib/control/dispatcher/dispatcher.js'
import type { MembershipView } from '../../../../lib/control/dispatcher/node-watch.js'
import { defaultClusterSettings } from '../../../../lib/model/cluster.js'
import { description, found, newestLevel, node, openHarness, service } from '../../../unit/protocol/store/harness.js'

const workers = 10_000
const stepMs = 100

/**
 * Simulates 10,000 workers, each running one task, that register with a new leader at the default rate limit.
 * @param membershipAt Makes the SWIM failure detector's view of the nodes, if there is one.
 * @returns every state that was recorded for any node
 */
async function changeLeader(t: Test, membershipAt: (nowMs: () => number) => MembershipView | undefined): Promise<Set<string>> {
  const { store, clock, submit } = await openHarness()
  const ids = Array.from({ length: workers }, (_, at) => `w${String(at).padStart(11, '0')}`)
  await submit(found, newestLevel)
  for (let from = 0; from < workers; from += 500) await submit(...ids.slice(from, from + 500).flatMap((id) => node(id)))
  await submit(...service('service00001', 'web', workers))
  const view = store.view()
  const tasks = [...view.tasks()].map(({ handle }) => handle)
  await submit(
    { op: 'tasks.assign', tasks, nodes: ids },
    { op: 'tasks.observe', updates: tasks.map((task) => ({ task, state: 'running', message: '' })) },
  )
  const random = seededRandom(31)
  const dispatcher = new Dispatcher({
    store,
    clock,
    random,
    settings: () => defaultClusterSettings,
    managers: () => [],
    membership: membershipAt(() => clock.now()),
    dial: async () => 'refused',
  })
  /** The workers' next actions, keyed by simulation step. */
  const agenda = new Map<number, (() => void)[]>()
  const later = (delayMs: number, action: () => void): void => {
    const step = Math.max(Math.ceil((clock.now() + delayMs) / stepMs), Math.floor(clock.now() / stepMs) + 1)
    const actions = agenda.get(step)
    if (actions === undefined) agenda.set(step, [action])
    else actions.push(action)
  }
  const counts = { open: 0, busy: 0, other: [] as unknown[] }
  const register = (id: string): void => {
    void dispatcher.open(id, { description, address: 'h:9', reports: [] }).then(
      ({ session, heartbeatMs }) => {
        counts.open++
        const beat = (): void => {
          dispatcher.beat(id, session).catch((error: unknown) => counts.other.push(error))
          later(heartbeatMs, beat)
        }
        later(heartbeatMs, beat)
      },
      (error: unknown) => {
        if (!isSkeinError(error, 'ERR_SKEIN_BUSY')) return void counts.other.push(error)
        counts.busy++
        later((error.detail.retryAfterMs ?? 0) * (1 + random() / 10), () => register(id))
      },
    )
  }
  const states = new Set<string>()
  let touched = 0
  store.onChange((changes) => {
    for (const change of changes)
      if (change.kind === 'node' && change.type === 'set') states.add(change.object.state)
      else if (change.kind === 'task') touched++
  })
  dispatcher.start()
  for (const id of ids) later(random() * 1_000, () => register(id))
  let [seconds, openAtOnce] = [0, 0]
  for (; seconds < 120 && counts.open < workers; seconds++) {
    const before = counts.open
    for (let passed = 0; passed < 1_000; passed += stepMs) {
      clock.advance(stepMs)
      for (const action of agenda.get(Math.floor(clock.now() / stepMs)) ?? []) action()
      agenda.delete(Math.floor(clock.now() / stepMs))
      for (let tick = 0; tick < 4; tick++) await new Promise(setImmediate)
    }
    openAtOnce = Math.max(openAtOnce, counts.open - before)
  }
  t.same(counts.other, [])
  t.equal(counts.open, workers, `all have a session after ${seconds} s`)
  // The default rate limit is a burst of 500, plus 200 a second.
  t.ok(openAtOnce <= 500 + 200, `${openAtOnce} were let in within a second`)
  t.ok(seconds > 30, 'registration outlasts the pause tolerance')
  t.ok(counts.busy > workers, `${counts.busy} registration attempts were deferred`)
  t.equal(touched, 0, 'no task was touched')
  t.ok([...view.nodes()].every(({ state }) => state === 'ready'))
  await dispatcher.stop()
  return states
}

t.test(
  'a new leader marks none of 10,000 workers down, even if admission outlasts the pause tolerance',
  { timeout: 180_000 },
  async (t) => {
    const states = await changeLeader(t, () => undefined)
    t.same([...states].sort(), ['ready', 'unknown'], 'unregistered nodes are unknown, and none is down')
  },
)

t.test(
  '10,000 workers that membership reports alive are neither unknown nor down while awaiting admission',
  { timeout: 180_000 },
  async (t) => {
    const states = await changeLeader(t, (nowMs) => ({
      member: () => ({ state: 'alive', accusers: 0, isRefused: false, sinceMs: 0, heardMs: nowMs() }),
      observe: () => () => undefined,
    }))
    // A worker that must wait longer than the grace period gets no new tasks meanwhile.
    t.same([...states].sort(), ['degraded', 'ready'])
  },
)
