/**
 * Tests which feature level a spec or task needs, so that no older manager or worker gets a field that it does not know. Feature
 * levels number the sets of features that skein's releases have added, and a table gives the level of each spec field. A field
 * that is missing from that table ("unlisted") needs this release's level.
 */
import t from 'tap'
import { minimumLevel, releaseLevel } from '../../../../lib/base/version.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { newestFieldOf } from '../../../../lib/model/spec/spec-level.js'
import { levelOfTask } from '../../../../lib/model/tasks/task-level.js'
import { levelRejection } from '../../../../lib/protocol/store/level-reached.js'

const specWith = (more: object, task: object = {}) => ({ name: 'web', ...more, task: { command: ['x'], ...task } }) as ServiceSpec

t.test('a spec has the level of its newest field, at any depth', async (t) => {
  // Columns: a spec, the path of its newest field ('' if all are from level 1), and that field's level.
  const cases: [ServiceSpec, string, number][] = [
    [specWith({ labels: { image: 'x' }, mode: { replicas: 2 } }, { env: { image: 'x' }, options: { any: 1 } }), '', 1],
    [specWith({ ports: undefined }, { secrets: ['a', { secret: 'b', target: 'c' }] }), '', 1],
    [specWith({ mode: { job: 'global' } }), 'mode.job', 3],
    [specWith({}, { secrets: ['a', { secret: 'b', uid: 1 }] }), 'task.secrets.uid', 3],
    [specWith({}, { resources: { limit: { pids: 9 } } }), 'task.resources.limit.pids', 3],
    [specWith({ ports: ['80', { target: 80, unlisted: 1 }] }), 'ports.unlisted', releaseLevel],
    [specWith({}, { image: 'x', container: { dns: { constructor: 1 } } }), 'task.container.dns.constructor', releaseLevel],
  ]
  for (const [spec, path, level] of cases) t.strictSame(newestFieldOf(spec), { path, level }, JSON.stringify(spec))
})

t.test('a task with an unlisted field goes to no older worker', async (t) => {
  const { task } = resolveServiceSpec(specWith({}, { image: 'x', mounts: [{ type: 'tmpfs', target: '/t' }] })).resolved
  t.equal(levelOfTask(task), minimumLevel)
  const mounts = [{ type: 'tmpfs' as const, target: '/t', unlisted: true }]
  t.equal(levelOfTask({ ...task, mounts }), releaseLevel)
})

t.test('a refusal below the level names the field', async (t) => {
  const op = { op: 'service.create', id: 'a', spec: specWith({ ports: [{ target: 80, unlisted: 1 }] }) }
  const rejection = levelRejection({ level: minimumLevel } as never, [], [op as never])
  t.match(
    rejection?.error.message,
    new RegExp(`^ports\\.unlisted of web: .*level ${releaseLevel}, and the cluster is at level ${minimumLevel}`),
  )
})
