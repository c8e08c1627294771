/**
 * Tests the rules for container reuse in Compose mode. A task reuses its slot's container if both have the same key, a hash of
 * the settings that a container cannot change. A container that is set aside keeps its files, but is never started.
 */
import t from 'tap'
import { resolveServiceSpec } from '../../../../../../lib/model/spec/resolve-service.js'
import { resolvedTaskFields } from '../../../../../../lib/model/spec/resolved-fields.js'
import type { ServiceSpec } from '../../../../../../lib/model/spec/service.js'
import type { FieldMetadata } from '../../../../../../lib/model/spec/spec-field.js'
import { type ContainerRetention, containerKeyOf, reuseLabel } from '../../../../../../lib/model/stacks/container-reuse.js'
import type { ContainerRecord } from '../../../../../../lib/runtime/drivers/docker/reuse/records.js'
import {
  type ContainerRun,
  decideRemoval,
  decideReuse,
  historyAfter,
  noRuns,
} from '../../../../../../lib/runtime/drivers/docker/reuse/rules.js'

const service = 'aaaaaaaaaaaa'
/** A container on the node `here`. Its last task was the fifth (generation 5) of slot 1, and was created at 100 ms. */
const record: ContainerRecord = { name: 'db', service, slot: 1, key: 'k', task: `${service}.1.5`, taskAtMs: 100 }

t.test('the key changes only with what a container cannot change', async (t) => {
  const labels = { 'skein.stack.mode': 'compose' }
  const upload = (digit: string, more: object) => ({
    mounts: [{ type: 'files', source: './a', target: '/a', digest: `sha256:${digit.repeat(64)}`, ...more }],
  })
  const base = { image: 'redis', env: { A: '1', B: '2' }, secrets: [{ secret: 'pw', target: 'pw' }] }
  const keyOf = (task: object, more = {}) =>
    containerKeyOf(resolveServiceSpec({ name: 'db', labels, task: { ...base, ...task }, ...more } as ServiceSpec).resolved)
  const key = keyOf({})
  t.equal(key, '1a8bc7fb4e537b60', 'every release computes this key; another one would erase all containers')
  t.equal(keyOf({ env: { B: '2', A: '1' }, secrets: [{ secret: 'pw-2', target: 'pw' }] }), key)
  t.equal(keyOf({}, { mode: { replicas: 3 }, restart: { when: 'none' }, labels: { ...labels, a: 'b' } }), key)
  t.equal(keyOf({}, { mode: { job: { completions: 1 } } }), key)
  // The node updates a writable upload (`copy`) before each start, so its contents are not part of the key.
  t.equal(keyOf(upload('1', { copy: 'shop/a' })), keyOf(upload('2', { copy: 'shop/a' })))
  t.not(keyOf(upload('1', { readOnly: true })), keyOf(upload('2', { readOnly: true })))
  for (const task of [{ image: 'valkey' }, { env: {} }, { secrets: ['other'] }]) t.not(keyOf(task), key)
  // Without a key, each task gets a new container.
  for (const task of [{ env: { ID: '{{.Task.ID}}' } }, { selfFenceAfterMs: 30_000 }]) t.equal(keyOf(task), undefined)
  for (const more of [
    { labels: {} },
    { labels: { ...labels, [reuseLabel]: 'false' } },
    { labels: { ...labels, 'skein.one-off': '' } },
    { mode: { job: { completions: 1 }, schedule: { cron: '* * * * *' } } },
  ])
    t.equal(keyOf({}, more), undefined)
})

t.test('changing any field of the key replaces the tasks, so the key of a running container never changes', async (t) => {
  const changesOf = (rows: Readonly<Record<string, FieldMetadata>>): readonly string[] =>
    Object.values(rows).flatMap(({ change, fields = {} }) => [change, ...changesOf(fields)])
  t.strictSame([...new Set(changesOf(resolvedTaskFields))], ['replace'])
})

t.test('a container is removed only on evidence that the leader no longer wants it', async (t) => {
  const listed: ContainerRetention = { service, keys: ['k'], slots: [{ slot: 1, tasks: [] }], changedAtMs: 50 }
  // A list in which the slot last ran on `node`, as the task of this generation.
  const ran = (node: string, generation: number) => ({ slots: [{ slot: 1, tasks: [], lastRun: { node, generation } }] })
  // `change` alters the leader's list of containers to retain. A session's first list (`isFirst`) may come from a manager
  // restored from a backup. A missing key or slot then counts only if the service changed after the task was created. Otherwise
  // the decision is `unknown`: the leader may never have known the container.
  for (const [name, change, isFirst, decision] of [
    ['listed', {}, true, 'keep'],
    ['updated', { keys: ['new'] }, false, 'remove'],
    ['scaled down', { slots: [] }, false, 'remove'],
    ['updated while the node was away', { keys: ['new'], changedAtMs: 200 }, true, 'remove'],
    ['a restored manager has an older key', { keys: ['old'] }, true, 'unknown'],
    ['a restored manager has fewer slots', { slots: [] }, true, 'unknown'],
    ['a restored manager lacks the service', undefined, true, 'unknown'],
    ['moved away', ran('other', 6), true, 'remove'],
    ['moved here', ran('other', 4), false, 'keep'],
    ['a later start has failed here', ran('here', 6), false, 'keep'],
  ] as const)
    t.equal(
      decideRemoval(record, { retention: change && { ...listed, ...change }, isDropped: false, isFirst }, 'here'),
      decision,
      name,
    )
  const aside = { ...record, setAside: { reason: 'failing', atMs: 0 } } as const
  t.equal(decideRemoval(aside, { retention: { ...listed, keys: [] }, isDropped: false, isFirst: false }, 'here'), 'keep')
  // `isDropped` means that the service was removed.
  t.equal(decideRemoval(aside, { retention: undefined, isDropped: true, isFirst: true }, 'here'), 'remove')
})

t.test('only short runs that end by themselves count as failures', async (t) => {
  const exit = (exitCode: number, lastedMs = 100): ContainerRun => ({ ending: 'exited', exitCode, lastedMs })
  // Columns: name, a container's runs, and the resulting number of consecutive failures. The exit codes 137 and 143 are kills
  // from outside. After a crash, a quick exit with 0 is a failure too, because Apache exits so when it finds its old PID file.
  const table: readonly [string, ContainerRun[], number][] = [
    ['a stale PID file', [exit(137), exit(1), exit(1)], 2],
    ['the same, with exit code 0', [exit(137), exit(0), exit(0)], 2],
    ['killed again and again', [exit(137), exit(137), exit(143)], 0],
    ['a job', [exit(0), exit(0)], 0],
    ['a crash after an hour', [exit(1), exit(1, 3_600_000)], 0],
    ['a stop', [exit(1), { ...exit(1), ending: 'stopped' }], 0],
    ['a cancelled task', [exit(1), { ...exit(1), ending: 'cancelled' }], 1],
    ['a failed start', [{ ...exit(0), ending: 'refused' }], 1],
  ]
  for (const [name, runs, failures] of table) t.equal(runs.reduce(historyAfter, noRuns).failures, failures, name)
})

t.test('a container that may hold data is never discarded at a start', async (t) => {
  const info = { volumes: ['a'], wantedVolumes: ['a'], wantedIds: undefined, failuresMax: undefined, hasSetAside: false }
  const failed = (failures: number, hasWorked: boolean) => ({ history: { ...noRuns, failures, hasWorked } })
  // Columns: changes to the container's record, changes to `info`, and the decision. `missing` means that the engine no longer
  // has the container. `changed` (other volumes or GPUs) and `failing` set it aside. `discard` deletes it, which happens only if
  // it has never worked and the slot has already set a failing container aside.
  for (const [own, input, start] of [
    [{}, {}, 'reuse'],
    [{}, { volumes: undefined }, 'missing'],
    [{}, { wantedVolumes: ['b'] }, 'changed'],
    [{ genericIds: { gpu: ['0'] } }, { wantedIds: { gpu: ['1'] } }, 'changed'],
    [failed(99, true), {}, 'reuse'],
    [failed(2, true), { failuresMax: 3 }, 'reuse'],
    [failed(3, false), { failuresMax: 3 }, 'failing'],
    [failed(3, true), { failuresMax: 3, hasSetAside: true }, 'failing'],
    [failed(3, false), { failuresMax: 3, hasSetAside: true }, 'discard'],
  ] as const)
    t.equal(decideReuse({ ...record, ...own }, { ...info, ...input }), start, JSON.stringify([own, input]))
})
