/**
 * Tests the simulated drill, a seeded chaos test of examples/shop, mostly by planting a bug in the leader and requiring the
 * checkers to find it. `simulate` runs a "year" (a list of steps, where `A + 3s B` starts fault B three seconds into A), and
 * returns its event log (`story`) and the first violated guarantee (`broken`).
 *
 * The guarantees, or "promises", are: data (nothing is lost), truth (a successful command did its work), progress (commands
 * finish without unexpected errors), service (no outage), candour (outages raise alerts) and rest (the cluster converges).
 */
import t, { type Test } from 'tap'
import { SkeinError } from '../../../lib/base/errors.js'
import { ControlServer } from '../../../lib/control/manager/api/control-server.js'
import { NodeEngines } from '../../../lib/control/manager/engines/engines.js'
import { ProblemCollector } from '../../../lib/features/problems/collector.js'
import type { Admission } from '../../../lib/model/data/volume.js'
import type { ServiceSpec } from '../../../lib/model/spec/service.js'
import type { Problem } from '../../../lib/protocol/contract/insight/problems.js'
import { Store } from '../../../lib/protocol/store/store.js'
import { RaftRunner } from '../../../lib/raft/runner/raft-runner.js'
import { shrink, simulate, yearOf } from './simulated/index.js'
import { formatStep, kinds, parseSteps, type Step } from './steps.js'

function textOf(steps: readonly Step[]): string {
  return steps.map(formatStep).join('; ')
}

/** Patches the leader to alter its response to one RPC method. */
function patchResponse<Reply>(t: Test, method: string, change: (response: Reply) => Reply): void {
  const { carryOut } = ControlServer.prototype
  t.teardown(() => Object.assign(ControlServer.prototype, { carryOut }))
  ControlServer.prototype.carryOut = async function (this: ControlServer, ...call: Parameters<typeof carryOut>) {
    const response = await carryOut.apply(this, call)
    return call[0] === method ? change(response as Reply) : response
  } as typeof carryOut
}

function patchProblemList(t: Test, items: () => readonly Problem[]): void {
  const { list } = ProblemCollector.prototype
  t.teardown(() => Object.assign(ProblemCollector.prototype, { list }))
  ProblemCollector.prototype.list = () => ({ items: items(), omitted: 0, stale: false })
}

/** Patches the leader to store an altered spec when the app is updated. */
function patchAppUpdate(t: Test, change: (spec: ServiceSpec) => ServiceSpec): void {
  const { submit } = Store.prototype
  t.teardown(() => Object.assign(Store.prototype, { submit }))
  Store.prototype.submit = function (this: Store, ops, o) {
    return submit.call(
      this,
      ops.map((op) => (op.op === 'service.update' && op.spec?.name === 'shop_app' ? { ...op, spec: change(op.spec) } : op)),
      o,
    )
  }
}

async function promiseBrokenBy(steps: string, seed = 1): Promise<string | undefined> {
  return (await simulate({ seed, steps: parseSteps(steps) })).broken?.promise
}

/** Tries ten seeds, for a situation that only some seeds reach. Which ones do changes whenever a timer is added to the code. */
async function holdsForASeed(holds: (seed: number) => Promise<boolean>, from: number): Promise<boolean> {
  for (let seed = from; seed < from + 10; seed++) if (await holds(seed)) return true
  return false
}

t.test(
  'the 200 seeds of simulated/seeds-*.test.ts meet every kind of step, and moves that lose their source, target or leader',
  async (t) => {
    const steps = Array.from({ length: 200 }, (_, at) => yearOf(at + 1)).flat()
    t.same([...new Set(steps.map(({ action }) => action.kind))].sort(), kinds.toSorted())
    for (const host of ['db', 'receiver', 'leader'])
      t.match(textOf(steps), new RegExp(`move db \\+ \\ds (power-cut|reinstall) ${host}`))
  },
)

t.test('the same seed gives the same event log, and another seed gives a different one', async (t) => {
  const steps = parseSteps('upgrade; deploy slow + 3s power-cut leader 20s; backup; reinstall db; restore')
  const { story } = await simulate({ seed: 7, steps })
  t.notSame((await simulate({ seed: 8, steps })).story, story)
  t.same((await simulate({ seed: 7, steps })).story, story)
})

t.test('a leader that skips the volume check breaks the promise of data, and the steps shrink to the cause', async (t) => {
  /** The leader lets every task start, whether or not its node has the volume's data. */
  patchResponse<Admission>(t, 'volumes.admit', () => ({ type: 'go', existing: [], isGlobal: false }))
  const year = 'run-job; restart-engine h1 + 2s reinstall db; scale 3'
  // In some seeds the operator gives the data up before the database starts.
  t.ok(await holdsForASeed(async (seed) => (await promiseBrokenBy(year, seed)) === 'data', 1))
  t.ok(await holdsForASeed(async (seed) => textOf(await shrink(seed, parseSteps(year))) === 'reinstall db', 2))
})

t.test('a leader that skips the last pass of a move breaks the promise of data', async (t) => {
  const { call: request } = NodeEngines.prototype
  t.teardown(() => Object.assign(NodeEngines.prototype, { call: request }))
  // A move copies a volume in passes, the last one after the task has stopped. Make every pass but the first copy nothing.
  let passes = 0
  NodeEngines.prototype.call = async function (this: NodeEngines, ...call: Parameters<typeof request>) {
    if (call[1] === 'startPass' && ++passes > 1) return null
    return call[1] === 'readPass' && passes > 1
      ? { doneBytes: 0, totalBytes: 0, changedBytes: 0 }
      : await request.apply(this, call)
  } as typeof request
  t.equal(await promiseBrokenBy('move db'), 'data')
})

t.test('a leader that hides tasks from a drain breaks the promise of truth', async (t) => {
  patchResponse<{ items: { desired: string }[] }>(t, 'tasks.list', (list) => ({
    ...list,
    items: list.items.filter(({ desired }) => desired !== 'shutdown'),
  }))
  t.equal(await promiseBrokenBy('drain db 2s'), 'truth')
})

const alarm = { kind: 'host', severity: 'warning', title: 'a node', detail: 'shop_db', remedy: '', since: new Date(0) } as const

t.test('an alert with the right text about the wrong node breaks the promise of candour', async (t) => {
  patchProblemList(t, () => [{ ...alarm, id: 'node/x', kind: 'node', node: 'x' }])
  t.equal(await promiseBrokenBy('power-cut db 30s'), 'candour')
})

t.test('an alert that never clears breaks the promise of rest', async (t) => {
  patchProblemList(t, () => [{ ...alarm, id: 'elections' }])
  const { broken } = await simulate({ seed: 1, steps: parseSteps('power-cut leader 5s') })
  t.match(broken, { promise: 'rest', text: /all is well, but .*\(elections\)/ })
})

t.test('a good version that is rolled back breaks the promise of progress, also during a fault', async (t) => {
  patchAppUpdate(t, (spec) =>
    spec.task.image?.includes('-good') ? { ...spec, task: { ...spec.task, image: 'registry.test/shop:v9-crashing' } } : spec,
  )
  const { broken, story } = await simulate({ seed: 1, steps: parseSteps('deploy good + 1s restart-engine cache') })
  t.match(broken, { promise: 'progress', text: /stack deploy failed with ROLLED_BACK,/ })
  const before = story.slice(
    0,
    story.findIndex((line) => line.includes('BROKEN')),
  )
  t.equal(before.filter((line) => line.includes('$ skein stack deploy')).length, 2, 'before the deploy is repeated')
})

t.test('a deploy that never ends breaks the promise of progress', async (t) => {
  patchAppUpdate(t, (spec) => ({ ...spec, update: { ...spec.update, delayMs: 3_600_000 } }))
  const { broken } = await simulate({ seed: 1, steps: parseSteps('deploy good') })
  t.match(broken, { promise: 'progress', text: /stack deploy has not ended/ })
})

t.test('a refusal with a new reason breaks the promise of progress, also during a fault', async (t) => {
  patchResponse(t, 'nodes.get', () => {
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'a node is down', { what: 'drain', reason: 'in-use' })
  })
  const { broken } = await simulate({ seed: 1, steps: parseSteps('drain h1 2s + 0s restart-engine h2') })
  t.match(broken, { promise: 'progress', text: /PRECONDITION\/in-use/ })
})

t.test('a leader that replaces all slots at once breaks the promise of service', async (t) => {
  patchAppUpdate(t, (spec) => ({ ...spec, update: { parallelism: 0, order: 'stop-first' } }))
  // In some seeds one replica is so slow to stop that the other's successor is healthy by then.
  t.ok(await holdsForASeed(async (seed) => (await promiseBrokenBy('deploy good', seed)) === 'service', 1))
})

t.test('an error that escapes from a method breaks the promise of rest', async (t) => {
  patchResponse(t, 'nodes.get', () => JSON.parse('{'))
  t.equal(await promiseBrokenBy('drain h1 2s'), 'rest')
})

t.test(
  'a canary that fails a third of its requests is rolled back and the counts are reported, even by a new leader',
  async (t) => {
    for (const year of ['deploy faulty', 'deploy faulty + 6s power-cut leader 20s']) {
      const { story, broken } = await simulate({ seed: 1, steps: parseSteps(year) })
      t.equal(broken, undefined)
      t.match(story.join('\n'), /the canary failed \d+ of \d+ requests/, year)
    }
  },
)

t.test('a task that started early after failed pulls passes no delay on to its replacement', async (t) => {
  const steps = parseSteps('reinstall leader + 0s registry-away 30s; restart-peer cache stop-tasks')
  t.equal((await simulate({ seed: 4562, steps })).broken, undefined)
})

t.test("a read is retried if the leader's log fails while it waits", async (t) => {
  const { read } = RaftRunner.prototype
  const restore = () => Object.assign(RaftRunner.prototype, { read })
  t.teardown(restore)
  let failures = 0
  patchResponse(t, 'nodes.get', (node) => {
    if (failures > 0) return node
    RaftRunner.prototype.read = () => {
      restore()
      failures++
      return Promise.reject(new SkeinError('ERR_SKEIN_STORAGE', 'no space left on device', { file: 'log' }))
    }
    return node
  })
  t.equal(await promiseBrokenBy('drain h1 2s'), undefined)
  t.ok(failures > 0)
})

t.test('a service scales up, scales to zero and is woken, even by a new leader', async (t) => {
  for (const year of ['autoscale', 'autoscale + 5s power-cut leader 20s']) t.equal(await promiseBrokenBy(year), undefined, year)
})

t.test(
  'jobs outlast a lost leader and return from a backup, and a leader that drops them breaks the promise of data',
  async (t) => {
    t.equal(await promiseBrokenBy('power-cut leader 20s; backup; restore', 5), undefined)
    const { submit } = Store.prototype
    t.teardown(() => Object.assign(Store.prototype, { submit }))
    Store.prototype.submit = function (this: Store, ops, o) {
      return submit.call(
        this,
        ops.map((op) => (op.op === 'queue.add' ? { ...op, jobs: op.jobs.filter(([id]) => id !== 'mail1') } : op)),
        o,
      )
    }
    t.equal(await promiseBrokenBy('run-job', 5), 'data')
  },
)
