/**
 * Tests which containers nodes must keep in Compose mode, where the next task of a slot (replica) reuses the container, and the
 * notes that a deploy prints when it cannot. A container's key is derived from its spec, and identifies the tasks that may reuse
 * it.
 */
import t from 'tap'
import { retentionOf } from '../../../../lib/control/dispatcher/retention.js'
import { newContainerNotes, routedContainerWarnings } from '../../../../lib/features/stacks/mode/new-containers.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import type { Service, ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'

const specOf = (version: number, task = {}, more = {}): ServiceSpec => ({
  name: 'db',
  labels: { 'skein.stack.mode': 'compose' },
  task: { image: `redis:${version}`, ...task },
  ...more,
})

/**
 * Returns the container keys and the slots that nodes must keep, given overrides for the service and for each task. The service
 * is at version 2. Each version has its own image and so its own key. Version 1's key is kept while the update may still roll
 * back, or while a slot last ran that version.
 */
function retentionWith(service: object, input: readonly object[]) {
  const running = { service: 'db', slot: 1, specVersion: 2, node: 'a', desired: 'running', observed: 'running', message: '' }
  const tasks = input.map((task, at) => ({ ...running, generation: at + 1, ...task }))
  const view = {
    spec: (_id: string, version: number) => resolveServiceSpec(specOf(version)).resolved,
    routedNetwork: () => undefined,
    tasksOfService: () => tasks,
    tasksOfSlot: (_id: string, slot: number) => tasks.filter((task) => task.slot === slot),
  }
  const record = { id: 'db', spec: specOf(2), specVersion: 2, kept: [{ specVersion: 1 }], rollout: { phase: 'completed' } }
  return retentionOf(view as unknown as StoreView, { ...record, ...service } as unknown as Service)
}

const stopped = { desired: 'shutdown', observed: 'shutdown', exitCode: 0 }

t.test('keys and slots are retained without any task history', async (t) => {
  // Columns: the case, overrides for the service, overrides for each task, and the expected number of keys and retained slots.
  for (const [name, service, tasks, keyCount, slots] of [
    ['the records of all earlier tasks are deleted', {}, [{ observed: 'pending', node: undefined }], 1, [1]],
    ['no task at all', {}, [], 1, [1]],
    ['an update may still fail', { rollout: { phase: 'updating' } }, [{}], 2, [1]],
    ['an update is paused', { rollout: { phase: 'paused' } }, [{}], 2, [1]],
    ['an update has succeeded', {}, [{ ...stopped, specVersion: 1 }, {}], 1, [1]],
    ['an update has not run yet', {}, [{ ...stopped, specVersion: 1 }], 2, [1]],
    ['scaled down', {}, [{ desired: 'remove' }, { slot: 2 }], 1, [2]],
    ['scaled to zero', { spec: specOf(2, {}, { mode: { replicas: 0 } }) }, [], 1, []],
    ['autoscaled to zero', { autoscaled: { replicas: 0 } }, [], 1, [1]],
  ] as const) {
    const found = retentionWith(service, tasks)
    t.strictSame([found?.keys.length, found?.slots.map(({ slot }) => slot)], [keyCount, slots], name)
  }
})

t.test('a slot has moved once a task has run elsewhere', async (t) => {
  // The slot ran on node a, and its next task is on b. Columns: that task's state, and the node where the slot last ran. `failed`
  // has no exit code here, so it means a failure to start.
  for (const [observed, node] of [
    ['ready', 'a'],
    ['rejected', 'a'],
    ['failed', 'a'],
    ['running', 'b'],
  ] as const)
    t.equal(retentionWith({}, [stopped, { node: 'b', observed }])?.slots[0]?.lastRun?.node, node, observed)
})

t.test('a discard changes the key, and a failing container is replaced unless keepsFailingContainers is set', async (t) => {
  // `discards` counts the requests to discard the service's containers. `failuresMax` is how often a reused container may fail.
  t.notSame(retentionWith({ discards: 1 }, [{}])?.keys, retentionWith({}, [{}])?.keys)
  t.equal(retentionWith({}, [])?.failuresMax, 3)
  t.equal(retentionWith({ keepsFailingContainers: true }, [])?.failuresMax, undefined)
})

t.test('a deploy warns that a routed network prevents reuse, unless the service expects none', async (t) => {
  // On a routed network, the IP address and host name belong to the task, so its container cannot be reused. The second argument
  // below lists the routed networks.
  const spec = specOf(1, { networks: ['mesh'] })
  t.match(routedContainerWarnings([spec], ['mesh']), [{ type: 'warning', text: /mesh, so every restart erases/ }])
  t.strictSame(routedContainerWarnings([spec], ['other']), [])
  for (const labels of [{}, { ...spec.labels, 'skein.stack.reuse-container': 'false' }])
    t.strictSame(routedContainerWarnings([{ ...spec, labels }], ['mesh']), [])
})

t.test('a deploy prints a note when it replaces a container that Compose would keep', async (t) => {
  const noteOn = (was: ServiceSpec, spec: ServiceSpec, o = {}) =>
    newContainerNotes([{ current: { spec: was, running: 1 }, spec }], o)[0]?.text
  const withSecret = (secret: string, order: string) => specOf(1, { secrets: [{ secret, target: 'pw' }] }, { update: { order } })
  const withUpload = (digit: string) =>
    specOf(1, { mounts: [{ type: 'files', source: './a', target: '/a', readOnly: true, digest: `sha256:${digit.repeat(64)}` }] })
  t.equal(noteOn(specOf(1), specOf(2)), undefined)
  t.equal(noteOn(withSecret('a', 'stop-first'), withSecret('b', 'stop-first')), undefined)
  t.match(noteOn(withSecret('a', 'start-first'), withSecret('b', 'start-first')), /order: stop-first/)
  t.match(noteOn(withUpload('1'), withUpload('2')), /read-only files/)
  t.match(noteOn(specOf(2), specOf(1), { isRollback: true }), /rolled back/)
})
