/**
 * Tests container reuse in Compose mode, with real record files and an in-memory Docker engine. The next task with the same slot
 * (replica) and key (a hash of the container's settings) starts its predecessor's container again. That is a handover.
 *
 * `retain` applies the leader's list of the containers to keep. `sweep` stops those that no task uses, and removes the unwanted
 * ones. `ledger` holds the node's container records, and `listOthers` returns the containers without one. A container that is set
 * aside keeps its files, but is never started.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { resolveServiceSpec } from '../../../../../../lib/model/spec/resolve-service.js'
import type { ContainerRetention } from '../../../../../../lib/model/stacks/container-reuse.js'
import { stackLabel } from '../../../../../../lib/model/stacks/stack-label.js'
import { type ContainerSetup, containerName, createBody } from '../../../../../../lib/runtime/drivers/docker/create-body.js'
import type { Engine } from '../../../../../../lib/runtime/drivers/docker/engine.js'
import { RetainedContainers } from '../../../../../../lib/runtime/drivers/docker/reuse/retained-containers.js'
import type { Assigned } from '../../../../../../lib/runtime/drivers/driver.js'

const service = 'aaaaaaaaaaaa'
const template = { image: 'redis', health: { reportOnly: true }, container: { labels: { [stackLabel]: 'shop' } } }
const { task: spec } = resolveServiceSpec({ name: 'db', task: template }).resolved
const taskOf = (n: number): Assigned => ({
  id: `${service}.1.${n}`,
  service,
  slot: '1',
  spec,
  secrets: new Map(),
  configs: new Map(),
})
const nameOf = (n: number): string => containerName(taskOf(n))
const containerSetup = { node: 'n', mounts: [], log: {} } as unknown as ContainerSetup

/**
 * A retention list as the leader sends it.
 * @param wanted The numbers of the tasks that are meant to run.
 */
function retentionList(wanted: readonly number[], more: Partial<ContainerRetention> = {}) {
  const tasks = wanted.map((n) => ({ id: taskOf(n).id, key: more.keys?.[0] ?? 'k', createdAtMs: n, isMeantToRun: true }))
  return { set: [{ service, keys: ['k'], slots: [{ slot: 1, tasks }], changedAtMs: 0, ...more }], drop: [] }
}

/** A host whose containers and directory outlast its peers. `runs()` lists, for each container, the tasks that have run in it. */
function createFakeHost(t: Test) {
  const dir = t.testdir()
  const containers = new Map<string, { Labels: object; runs: number[]; Running: boolean; ExitCode: number }>()
  const respond = (method: string, path: string): unknown => {
    if (path === '/volumes') return { Volumes: [] }
    if (path === '/containers/json') return Array.from(containers, ([name, { Labels }]) => ({ Names: [`/${name}`], Labels }))
    const [, , Id = '', action] = path.split('/')
    const found = containers.get(Id)
    if (found === undefined) throw Object.assign(new Error('no such container'), { statusCode: 404 })
    if (method === 'DELETE') containers.delete(Id)
    if (action === 'stop') found.Running = false
    const at = new Date(found.runs.length).toISOString()
    return { Id, Config: found, Mounts: [], State: { ...found, StartedAt: at, FinishedAt: at } }
  }
  /**
   * Starts a peer on this host. Its `start(n)` starts task n, `run(n)` first lists it as the only wanted task, and `exit(n)` ends
   * it.
   * @param recovered The tasks that may have run before the peer restarted.
   * @param step Comes before and after each request. A peer is killed by a step that never resolves.
   */
  const startPeer = async (recovered: readonly number[] = [], step = async (): Promise<void> => {}) => {
    const request = <T>(work: () => T): Promise<T> => step().then(work).finally(step)
    const call = (method: string, path: string) => request(() => respond(method, path))
    const engine = { call, read: (path: string) => call('GET', path), stream: async () => [] } as unknown as Engine
    const retained = new RetainedContainers({ engine, node: 'n', dir, statusChanged() {}, copyLog: step })
    await retained.open(recovered.map(taskOf))
    const start = async (n: number, signal = new AbortController().signal): Promise<void> => {
      const task = taskOf(n)
      const name = (await retained.claim(task, containerSetup, signal))?.Id ?? nameOf(n)
      const { Labels } = createBody(task, { ...containerSetup, retained: retained.ledger.keyOf(task) })
      const container = containers.get(name) ?? { Labels, runs: [], Running: false, ExitCode: 0 }
      containers.set(name, container)
      await retained.beforeStart(task, [])
      if (container.Running) t.fail('two tasks have one container')
      await request(() => Object.assign(container, { Running: true, runs: [...container.runs, n] }))
    }
    const exit = async (n: number, ExitCode = 0): Promise<void> => {
      for (const each of containers.values()) if (each.runs.at(-1) === n) Object.assign(each, { Running: false, ExitCode })
      await retained.release(taskOf(n).id, 'exited')
    }
    const run = (n: number, more?: Partial<ContainerRetention>): Promise<void> => {
      retained.retain(retentionList([n], more), 'incremental')
      return start(n)
    }
    return { retained, start, exit, run }
  }
  return { dir, containers, startPeer, runs: () => Array.from(containers.values(), ({ runs }) => runs) }
}

t.test('a peer that is killed at any step of a handover keeps the container, and gives it to one task', async (t) => {
  let isComplete = false
  for (let steps = 0; !isComplete; steps++)
    await t.test(`after ${steps} steps`, async (t) => {
      const [host, killed] = [createFakeHost(t), Promise.withResolvers<boolean>()]
      let left = Number.POSITIVE_INFINITY
      const first = await host.startPeer([], async () => {
        if (left-- <= 0) await new Promise(() => killed.resolve(false))
      })
      await first.run(1)
      left = steps
      isComplete = await Promise.race([killed.promise, first.exit(1).then(() => first.run(2).then(() => true))])
      const [before = []] = host.runs()
      const { retained, run } = await host.startPeer([1, 2])
      const [old, next] = await Promise.all([1, 2].map((n) => retained.findStarted(taskOf(n))))
      t.equal(next !== undefined, before.includes(2), 'the new task is recovered only if it has started')
      t.notOk(old && next)
      t.strictSame(await retained.listOthers(), [])
      await run(3)
      await retained.sweep()
      t.strictSame([host.runs(), retained.ledger.setAside()], [[[...before, 3]], []])
    })
})

t.test('a task waits for its predecessor, and neither a cancelled nor a reaped task touches the container', async (t) => {
  const [host, cancel] = [createFakeHost(t), new AbortController()]
  const { retained, run, start, exit } = await host.startPeer()
  await run(1)
  retained.retain(retentionList([2, 3]), 'incremental')
  const [cancelled, waiting] = [start(2, cancel.signal), start(3)]
  cancel.abort()
  await t.rejects(cancelled)
  await retained.release(taskOf(2).id, 'cancelled')
  t.match(host.containers.get(nameOf(1)), { Running: true, runs: { length: 1 } })
  await Promise.all([exit(1), waiting])
  await retained.release(taskOf(1).id, 'stopped')
  t.match([...host.containers.values()], [{ Running: true, runs: [1, 3] }])
})

for (const [ends, stays] of [
  [1, 2],
  [2, 1],
] as const)
  t.test(`after a start-first restart in which task ${ends} ends, the other container stays`, async (t) => {
    const host = createFakeHost(t)
    const { retained, run, start, exit } = await host.startPeer()
    await run(1)
    retained.retain(retentionList([1, 2]), 'incremental')
    await start(2)
    await exit(ends)
    await exit(stays)
    await run(3)
    t.strictSame(host.runs(), [[stays, 3]])
  })

t.test('a container that is started by hand is stopped, and reported until a task reuses it or a day has passed', async (t) => {
  const host = createFakeHost(t)
  const startByHand = () => {
    for (const each of host.containers.values()) Object.assign(each, { Running: true, runs: [...each.runs, 0] })
  }
  const first = await host.startPeer()
  await first.run(1)
  await first.exit(1)
  startByHand()
  const { retained, run, exit } = await host.startPeer()
  const stateAfterCheck = async (only?: string) => {
    await retained.stopUnclaimed((each) => each.service === (only ?? each.service))
    return [host.containers.get(nameOf(1))?.Running, ...retained.ledger.setAside().map(({ reason }) => reason)]
  }
  t.strictSame(await stateAfterCheck('other'), [true])
  t.strictSame(await stateAfterCheck(service), [false, 'started'])
  await run(2)
  t.strictSame(await stateAfterCheck(), [true])
  await retained.release(taskOf(2).id, undefined)
  t.strictSame(await stateAfterCheck(), [false], 'a run that outlasts an outage of the engine is not reported')
  await run(3)
  await exit(3)
  startByHand()
  t.strictSame(await stateAfterCheck(), [false, 'started'])
  retained.ledger.markIdle(nameOf(1), retained.ledger.get(nameOf(1))?.idle?.startedAt ?? '', Date.now() + 25 * 3_600_000)
  t.strictSame(await stateAfterCheck(), [false])
})

t.test('damaged records are rebuilt from container labels', async (t) => {
  const host = createFakeHost(t)
  const { run, exit } = await host.startPeer()
  await run(1)
  await exit(1)
  await run(2)
  writeFileSync(join(host.dir, 'containers.json'), '[{')
  await (await host.startPeer([2])).run(3)
  t.strictSame(host.runs(), [[1, 2, 3]])
})

for (const hasKey of [true, false])
  t.test(`a container without a record stays until the first list, which ${hasKey ? 'has' : 'lacks'} its key`, async (t) => {
    const host = createFakeHost(t)
    await (await host.startPeer()).start(1)
    const { retained } = await host.startPeer([1])
    t.strictSame(await retained.listOthers(), [])
    await retained.sweep()
    t.equal(host.containers.size, 1)
    retained.retain(retentionList(hasKey ? [1] : []), 'complete')
    await retained.sweep()
    await (await host.startPeer()).run(2)
    t.strictSame(host.runs(), [hasKey ? [1, 2] : [2]])
  })

t.test('a container that a restored manager does not know is stopped and reported', async (t) => {
  const host = createFakeHost(t)
  await (await host.startPeer()).run(1)
  const { retained } = await host.startPeer()
  // A session's first list lacks the container's key, and is older than its task, as after a restore from a backup.
  retained.retain(retentionList([], { keys: ['older'] }), 'complete')
  retained.retain(retentionList([], { keys: ['newer'], changedAtMs: 99 }), 'incremental')
  await retained.sweep()
  t.match([host.containers.get(nameOf(1)), retained.ledger.setAside()], [{ Running: false }, [{ reason: 'unknown' }]])
  host.containers.clear()
  await retained.sweep()
  t.strictSame(retained.ledger.all, [])
})

t.test('a container that is set aside stays when its volume is to be deleted', async (t) => {
  const host = createFakeHost(t)
  await (await host.startPeer()).run(1)
  const { retained } = await host.startPeer()
  retained.retain(retentionList([], { keys: ['older'] }), 'complete')
  await retained.freeVolume('data')
  await retained.sweep()
  t.match([host.containers.size, retained.ledger.setAside()], [1, [{ reason: 'unknown' }]])
})

t.test('an older service that always fails sets only its first container aside', async (t) => {
  const host = createFakeHost(t)
  const { retained, run, exit } = await host.startPeer()
  // Only services created before container reuse existed have `failuresMax`: they get a new container after that many failed runs
  // in a row. Later containers that never worked are deleted, so that they do not fill the disk.
  for (let n = 1; n <= 10; n++) await run(n, { failuresMax: 3 }).then(() => exit(n, 1))
  t.strictSame(host.runs(), [[1, 2, 3], [10]])
  retained.retain({ set: [], drop: [service] }, 'incremental')
  await retained.sweep()
  t.strictSame([host.runs(), retained.ledger.all], [[], []])
})
