/**
 * Tests `applyCommand`, with which every manager applies a Raft log entry to its tables. A command is an atomic list of
 * operations, and `commands` generates random sequences of them.
 *
 * A task's id is `service.slot.generation`: the slot is the replica number, and the generation counts the attempts in that slot.
 * Operations refer to tasks by a numeric handle.
 */
import { deepStrictEqual } from 'node:assert'
import * as fc from 'fast-check'
import t from 'tap'
import type { CommandOutcome } from '../../../../lib/model/command.js'
import type { Service } from '../../../../lib/model/spec/service.js'
import { canAdvance, type Task, taskId, taskStateRank } from '../../../../lib/model/tasks/task.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { brokenInvariants } from '../../../../lib/protocol/store/invariants.js'
import { requestsRetained } from '../../../../lib/protocol/store/resources/request/rows.js'
import { packRow } from '../../../../lib/protocol/store/row-codec.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'
import { someAccess } from './access.js'
import { command, commands } from './commands.js'

const web = { name: 'web', task: { command: ['node', 'server.js'] }, mode: { replicas: 3 } }

class Fixture {
  readonly tables = new Tables()
  #index = 0
  apply(...ops: Op[]): CommandOutcome {
    this.#index++
    return applyCommand(this.tables, command(`r${this.#index}`, ops, this.#index * 10), this.#index).outcome
  }
  node(id: string): void {
    this.apply(
      {
        op: 'node.create',
        id,
        name: `name-${id}`,
        role: 'worker',
        availability: 'active',
        labels: {},
        address: 'a:1',
        raftId: undefined,
      },
      { op: 'node.status', id, state: 'ready', message: 'here' },
    )
  }
  /** Formats each task as `slot.generation observed/desired node`. */
  states(): string[] {
    return Array.from(
      this.tables.tasks(),
      (task) => `${task.slot}.${task.generation} ${task.observed}/${task.desired} ${task.node ?? '-'}`,
    )
  }
}

function bootstrappedFixture(): Fixture {
  const fixture = new Fixture()
  fixture.apply({
    op: 'cluster.found',
    id: 'c',
    access: someAccess,
    settings: { heartbeatMs: 1000, graceFactor: 3, pauseToleranceMs: 30_000, taskHistory: 5 },
  })
  fixture.node('node00000001')
  fixture.node('node00000002')
  fixture.apply({ op: 'service.create', id: 'service00001', spec: web })
  return fixture
}

const makeTasks = (slotFrom: number, slotTo: number): Op => ({
  op: 'tasks.create',
  service: 'service00001',
  specVersion: 1,
  slotFrom,
  slotTo,
  desired: 'running',
})

t.test('two replicas that apply the same commands are equal row by row', async (t) => {
  await fc.assert(
    fc.property(commands, (all) => {
      const [a, b] = [new Tables(), new Tables()]
      for (const [at, each] of all.entries()) {
        deepStrictEqual(applyCommand(a, each, at + 1), applyCommand(b, structuredClone(each), at + 1))
      }
      deepStrictEqual([...a.rows()], [...b.rows()])
    }),
    { numRuns: 200 },
  )
  t.pass('on every sequence')
})

t.test('after any sequence of commands every invariant holds', async (t) => {
  await fc.assert(
    fc.property(commands, (all) => {
      const tables = new Tables()
      for (const [at, each] of all.entries()) {
        applyCommand(tables, each, at + 1)
        deepStrictEqual(brokenInvariants(tables), [])
      }
    }),
    { numRuns: 200 },
  )
  t.pass('on every sequence')
})

t.test('task states never go back, assignments never change, and task ids are never reused', async (t) => {
  await fc.assert(
    fc.property(commands, (all) => {
      const tables = new Tables()
      const ever = new Set<string>()
      for (const [at, each] of all.entries()) {
        for (const change of applyCommand(tables, each, at + 1).changes) {
          if (change.kind !== 'task' || change.type === 'removed') continue
          const { object, was } = change
          if (was === undefined) {
            deepStrictEqual(ever.has(taskId(object)), false)
            ever.add(taskId(object))
            continue
          }
          const rises = object.observed === was.observed || canAdvance(was.observed, object.observed)
          deepStrictEqual(rises && taskStateRank(object.desired) >= taskStateRank(was.desired), true)
          if (was.node !== undefined) deepStrictEqual(object.node, was.node)
        }
      }
    }),
    { numRuns: 200 },
  )
  t.pass('on every sequence')
})

t.test('a refused command leaves every public row as it was', async (t) => {
  let rejected = 0
  await fc.assert(
    fc.property(commands, (all) => {
      const tables = new Tables()
      for (const [at, each] of all.entries()) {
        const before = publicRows(tables)
        const { outcome, changes } = applyCommand(tables, each, at + 1)
        if (outcome.ok) continue
        rejected++
        deepStrictEqual(changes, [])
        deepStrictEqual(publicRows(tables), before)
      }
    }),
    { numRuns: 100 },
  )
  t.ok(rejected > 100, `the generator made ${rejected} refused commands`)
})

function publicRows(tables: Tables) {
  return [...tables.rows()].filter((row) => row.kind !== 'request' && row.kind !== 'counters')
}

t.test('a repeated request id returns its first outcome and changes nothing', async (t) => {
  const tables = new Tables()
  const put = (value: number): Op => ({ op: 'kv.put', key: 'k', value: Uint8Array.of(value) })
  const first = applyCommand(tables, command('same', [put(1)]), 1)
  t.same(first.outcome, { ok: true, version: 1 })
  const second = applyCommand(tables, command('same', [put(2)]), 2)
  t.same(second, { outcome: first.outcome, changes: [] })
  t.same(tables.key('k')?.value, Uint8Array.of(1))
  t.equal(tables.version, 2)

  const no: Op = { op: 'service.remove', id: 'nobody000000' }
  t.match(applyCommand(tables, command('no', [no]), 3).outcome, { ok: false, code: 'ERR_SKEIN_NOT_FOUND' })
  t.match(applyCommand(tables, command('no', [put(3)]), 4).outcome, { ok: false, code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('exactly the last requestsRetained requests are remembered', async (t) => {
  const tables = new Tables()
  const put: Op = { op: 'kv.put', key: 'k', value: new Uint8Array() }
  for (let index = 1; index <= requestsRetained; index++) applyCommand(tables, command(`r${index}`, [put]), index)
  t.same(tables.outcomeOf('r1'), { ok: true, version: 1 })
  applyCommand(tables, command('one more', [put]), requestsRetained + 1)
  t.equal(tables.outcomeOf('r1'), undefined)
  t.same(tables.outcomeOf('r2'), { ok: true, version: 2 })
  t.equal([...tables.rows()].filter((row) => row.kind === 'request').length, requestsRetained)
})

t.test('all operations of a command happen or none does', async (t) => {
  const fixture = bootstrappedFixture()
  const before = [...fixture.tables.tasks()]
  const outcome = fixture.apply(
    makeTasks(1, 3),
    { op: 'kv.put', key: 'k', value: Uint8Array.of(1) },
    { op: 'service.remove', id: 'x' },
  )
  t.match(outcome, { ok: false, code: 'ERR_SKEIN_NOT_FOUND', message: /service x/ })
  t.same([...fixture.tables.tasks()], before)
  t.equal(fixture.tables.key('k'), undefined)
  fixture.apply(makeTasks(1, 1))
  t.equal(
    fixture.tables.taskById('service00001.1.1')?.handle,
    1,
    'handles and generations of the refused command were not used up',
  )
})

t.test('one range operation makes a task in every slot, and a generation is never given twice', async (t) => {
  const fixture = bootstrappedFixture()
  fixture.apply(makeTasks(1, 3))
  t.same(fixture.states(), ['1.1 pending/running -', '2.1 pending/running -', '3.1 pending/running -'])
  const task = fixture.tables.taskById('service00001.2.1') as Task
  fixture.apply({ op: 'tasks.remove', tasks: [task.handle] })
  fixture.apply(makeTasks(2, 2))
  t.same(fixture.states(), ['1.1 pending/running -', '2.2 pending/running -', '3.1 pending/running -'])
  t.equal(fixture.tables.taskById('service00001.2.2')?.handle, 4)
})

t.test('an assignment is checked again when it commits', async (t) => {
  const fixture = bootstrappedFixture()
  fixture.apply(makeTasks(1, 4))
  fixture.apply({ op: 'node.update', id: 'node00000002', availability: 'drain' })
  fixture.apply({ op: 'tasks.desire', tasks: [3], desired: 'shutdown' })
  const nodes = ['node00000001', 'node00000002', 'node00000001', 'gone00000000', 'node00000001']
  t.match(fixture.apply({ op: 'tasks.assign', tasks: [1, 2, 3, 4, 99], nodes }), { ok: true })
  t.same(fixture.states(), [
    '1.1 assigned/running node00000001',
    '2.1 pending/running -',
    '3.1 pending/shutdown -',
    '4.1 pending/running -',
  ])
  t.match(fixture.apply({ op: 'tasks.assign', tasks: [1], nodes: [] }), { ok: false, code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('a report of an earlier task state is ignored, and the message and exit code are kept', async (t) => {
  const fixture = bootstrappedFixture()
  fixture.apply(makeTasks(1, 2), { op: 'tasks.assign', tasks: [1], nodes: ['node00000001'] })
  fixture.apply({ op: 'tasks.observe', updates: [{ task: 1, state: 'failed', message: 'exit 3', exitCode: 3 }] })
  fixture.apply({ op: 'tasks.observe', updates: [{ task: 1, state: 'running', message: 'late' }] })
  t.match(fixture.tables.task(1), { observed: 'failed', message: 'exit 3', exitCode: 3 })
  fixture.apply({ op: 'tasks.observe', updates: [{ task: 2, state: 'running', message: 'without a node' }] })
  t.match(fixture.tables.task(2), { observed: 'pending' })
  t.match(fixture.apply({ op: 'tasks.observe', updates: [{ task: 1, state: 'remove', message: '' }] }), { ok: false })
})

t.test('removing a service deletes its record at once; its tasks are marked for removal and keep their names', async (t) => {
  const fixture = bootstrappedFixture()
  fixture.apply(makeTasks(1, 2))
  fixture.apply({ op: 'service.remove', id: 'service00001' })
  t.equal(fixture.tables.serviceByName('web'), undefined)
  t.same(fixture.states(), ['1.1 pending/remove -', '2.1 pending/remove -'])
  t.equal(fixture.tables.spec('service00001', 1)?.name, 'web')
  t.match(fixture.apply({ op: 'service.create', id: 'service00001', spec: web }), { ok: false, code: 'ERR_SKEIN_ALREADY_EXISTS' })
  t.match(fixture.apply({ op: 'service.create', id: 'service00002', spec: web }), { ok: true }, 'the name is free again')
  fixture.apply({ op: 'tasks.remove', tasks: [1, 2] })
  t.equal(fixture.tables.spec('service00001', 1), undefined)
  t.equal(fixture.tables.lastGeneration('service00001', 1), 0)
})

t.test(
  'scaling keeps the spec version and raises the version; a changed task raises both; the same spec raises none',
  async (t) => {
    const fixture = bootstrappedFixture()
    const service = () => fixture.tables.service('service00001')
    const created = service()?.version as number
    fixture.apply({ op: 'service.update', id: 'service00001', spec: { ...web, mode: { replicas: 5 } }, ifVersion: created })
    t.match(service(), { specVersion: 1, previous: { mode: { replicas: 3 } } })
    t.ok((service()?.version as number) > created)
    t.equal(fixture.tables.spec('service00001', 1)?.mode.replicas, 5, 'the resolved spec follows')
    t.match(fixture.apply({ op: 'service.update', id: 'service00001', spec: web, ifVersion: created }), {
      ok: false,
      code: 'ERR_SKEIN_VERSION_CONFLICT',
      detail: { expected: created },
    })

    const scaled = service()?.version
    fixture.apply(makeTasks(1, 1))
    t.equal(service()?.version, scaled, 'tasks do not raise it')
    fixture.apply({ op: 'service.update', id: 'service00001', spec: { ...web, task: { command: ['other'] } } })
    t.equal(service()?.specVersion, 2)
    t.same(fixture.tables.spec('service00001', 1)?.task.command, ['node', 'server.js'], 'kept while a task refers to it')
    fixture.apply({ op: 'tasks.remove', tasks: [1] })
    t.equal(fixture.tables.spec('service00001', 1), undefined)

    const version = service()?.version
    fixture.apply({ op: 'service.update', id: 'service00001', spec: { ...web, task: { command: ['other'] } } })
    t.equal(service()?.version, version)
    t.match(fixture.apply({ op: 'service.update', id: 'service00001', spec: { ...web, name: 'other' } }), {
      ok: false,
      code: 'ERR_SKEIN_PRECONDITION',
    })
  },
)

t.test('a restart starts a new spec version; only a restart of all tasks sets restartedVersion', async (t) => {
  const fixture = bootstrappedFixture()
  const service = () => fixture.tables.service('service00001')
  const before = service()
  fixture.apply(makeTasks(1, 1))
  fixture.apply({ op: 'service.restart', id: 'service00001', tasks: 'failed' })
  t.match(service(), { specVersion: 2, restartedVersion: undefined, previous: before?.previous, spec: before?.spec })
  t.ok((service()?.version ?? 0) > (before?.version ?? 0), 'the version rises, so an update based on an earlier read conflicts')
  t.same(fixture.tables.spec('service00001', 2), fixture.tables.spec('service00001', 1))
  fixture.apply({ op: 'service.restart', id: 'service00001', tasks: 'all' })
  fixture.apply({ op: 'service.restart', id: 'service00001', tasks: 'failed' })
  t.match(service(), { specVersion: 4, restartedVersion: 3 })
  t.equal(fixture.tables.spec('service00001', 2), undefined, 'no task was made from it')
  t.match(fixture.apply({ op: 'service.restart', id: 'service00009', tasks: 'all' }), { ok: false, code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('a service that was never restarted is stored in the same bytes as before that operation existed', async (t) => {
  const fixture = bootstrappedFixture()
  const record = fixture.tables.service('service00001')
  if (record === undefined) throw new Error('founded with a service')
  const fieldsOf = (record: Service): number => {
    const [, , parts] = packRow({ kind: 'service', key: record.id, record }) as [number, string, unknown[]]
    return parts.length
  }
  t.equal(fieldsOf(record), 7)
  t.equal(fieldsOf({ ...record, restartedVersion: 3 }), 8)
})

t.test('names of services are unique and a bad spec is refused with its path', async (t) => {
  const fixture = bootstrappedFixture()
  t.match(fixture.apply({ op: 'service.create', id: 'service00002', spec: web }), {
    ok: false,
    code: 'ERR_SKEIN_ALREADY_EXISTS',
    detail: { name: 'web' },
  })
  const bad = { name: 'api', task: { commnad: ['x'] } } as unknown as typeof web
  t.match(fixture.apply({ op: 'service.create', id: 'service00002', spec: bad }), {
    ok: false,
    code: 'ERR_SKEIN_INVALID_SPEC',
    detail: { path: 'task.commnad' },
  })
})

t.test('recovery keeps one manager and every worker; the other managers are refused for ever', async (t) => {
  const fixture = bootstrappedFixture()
  const manager = (id: string, raftId: number): Op => ({
    op: 'node.create',
    id,
    name: id,
    role: 'manager',
    availability: 'active',
    labels: {},
    address: '',
    raftId,
  })
  const managers = [manager('node00000003', 77), manager('node00000004', 78), manager('node00000005', 79)]
  for (const each of managers) fixture.apply(each)
  t.match(
    fixture.apply({ op: 'cluster.recover', keep: 'node00000001' }),
    { ok: false, code: 'ERR_SKEIN_PRECONDITION' },
    'a worker',
  )
  t.match(fixture.apply({ op: 'cluster.recover', keep: 'node00000009' }), { ok: false, code: 'ERR_SKEIN_NOT_FOUND' })
  t.match(fixture.apply({ op: 'cluster.recover', keep: 'node00000004' }), { ok: true })
  t.same(
    [...fixture.tables.nodes()].map(({ id }) => id),
    ['node00000001', 'node00000002', 'node00000004'],
  )
  t.same(fixture.tables.cluster?.removedNodes, ['node00000003', 'node00000005'])
  t.same(fixture.tables.cluster?.removedRaftIds, [77, 79])
  t.match(fixture.apply(manager('node00000003', 80)), { ok: false, code: 'ERR_SKEIN_REMOVED' })
})

t.test('removing a node orphans its unfinished tasks and refuses its ids permanently', async (t) => {
  const fixture = bootstrappedFixture()
  const create: Op = {
    op: 'node.create',
    id: 'node00000003',
    name: 'm',
    role: 'manager',
    availability: 'active',
    labels: {},
    address: '',
    raftId: 77,
  }
  fixture.apply(create, { op: 'node.status', id: 'node00000003', state: 'ready', message: '' })
  fixture.apply(makeTasks(1, 2), { op: 'tasks.assign', tasks: [1, 2], nodes: ['node00000003', 'node00000003'] })
  fixture.apply({ op: 'tasks.observe', updates: [{ task: 2, state: 'complete', message: 'done' }] })
  fixture.apply({ op: 'node.remove', id: 'node00000003' })
  t.same(fixture.states(), ['1.1 orphaned/running node00000003', '2.1 complete/running node00000003'])
  t.same(fixture.tables.cluster?.removedNodes, ['node00000003'])
  t.same(fixture.tables.cluster?.removedRaftIds, [77])
  t.match(fixture.apply(create), { ok: false, code: 'ERR_SKEIN_REMOVED', detail: { node: 'node00000003' } })
  t.match(fixture.apply({ ...create, id: 'node00000004' }), { ok: false, code: 'ERR_SKEIN_REMOVED' }, 'its raft id as well')
  t.match(
    fixture.apply({ op: 'node.status', id: 'node00000003', state: 'ready', message: '' }),
    { ok: true },
    'a late report is skipped',
  )
})

t.test('no two nodes share a name, not even with one that is down', async (t) => {
  const fixture = bootstrappedFixture()
  fixture.apply({ op: 'node.status', id: 'node00000001', state: 'down', message: '' })
  const twin: Op = {
    op: 'node.create',
    id: 'node00000009',
    name: 'name-node00000001',
    role: 'worker',
    availability: 'active',
    labels: {},
    address: '',
    raftId: undefined,
  }
  const taken = { ok: false, code: 'ERR_SKEIN_ALREADY_EXISTS', detail: { kind: 'node', name: 'name-node00000001' } }
  t.match(fixture.apply(twin), taken)
  t.match(fixture.apply({ op: 'node.update', id: 'node00000002', name: 'name-node00000001' }), taken)
  t.match(
    fixture.apply({ op: 'node.update', id: 'node00000001', name: 'name-node00000001' }),
    { ok: true },
    'a node may keep its own name',
  )
  fixture.apply({ op: 'node.remove', id: 'node00000001' })
  t.match(fixture.apply(twin), { ok: true }, 'free again once that node is removed')
})

t.test('a status report causes no version conflict for an operator’s update', async (t) => {
  const fixture = bootstrappedFixture()
  const { version } = fixture.tables.node('node00000001') as { version: number }
  fixture.apply({ op: 'node.status', id: 'node00000001', state: 'down', message: 'silent' })
  fixture.apply({ op: 'node.update', id: 'node00000001', address: 'b:2' })
  t.match(fixture.tables.node('node00000001'), { state: 'down', address: 'b:2', version })
  t.match(fixture.apply({ op: 'node.update', id: 'node00000001', labels: { zone: 'eu' }, ifVersion: version }), { ok: true })
  t.match(fixture.apply({ op: 'node.update', id: 'node00000001', labels: { zone: null }, ifVersion: version }), {
    ok: false,
    code: 'ERR_SKEIN_VERSION_CONFLICT',
  })
  fixture.apply({ op: 'node.update', id: 'node00000001', labels: { zone: null, disk: 'ssd' } })
  t.same(fixture.tables.node('node00000001')?.labels, { disk: 'ssd' })
})

t.test('a key is put under a condition, listed by prefix in order, and bounded', async (t) => {
  const fixture = new Fixture()
  const put = (key: string, ifVersion?: number | 'absent'): CommandOutcome =>
    fixture.apply({ op: 'kv.put', key, value: Uint8Array.of(1), ...(ifVersion !== undefined && { ifVersion }) })
  t.same(put('b/2', 'absent'), { ok: true, version: 1 })
  t.match(put('b/2', 'absent'), { ok: false, code: 'ERR_SKEIN_VERSION_CONFLICT', detail: { current: { version: 1 } } })
  t.match(put('b/9', 5), { ok: false, code: 'ERR_SKEIN_VERSION_CONFLICT' })
  t.match(put('b/2', 1), { ok: true })
  for (const key of ['b/10', 'a', 'c', 'b']) put(key)
  t.same(
    Array.from(fixture.tables.keys('b/'), (each) => each.key),
    ['b/10', 'b/2'],
  )
  t.match(put('é'.repeat(257)), { ok: false, code: 'ERR_SKEIN_TOO_LARGE', detail: { size: 514, limit: 512 } })
  const tooLarge = fixture.apply({ op: 'kv.put', key: 'k', value: new Uint8Array(1024 * 1024 + 1) })
  t.match(tooLarge, { ok: false, code: 'ERR_SKEIN_TOO_LARGE', detail: { what: 'value' } })
  t.match(fixture.apply({ op: 'kv.delete', key: 'b/2' }, { op: 'kv.delete', key: 'nothing' }), { ok: true })
  t.equal(fixture.tables.key('b/2'), undefined)
})

t.test('an operation of a newer version is refused, not guessed', async (t) => {
  const fixture = new Fixture()
  for (const op of ['volumes.create', 'constructor', '__proto__']) {
    t.match(fixture.apply({ op } as unknown as Op), { ok: false, code: 'ERR_SKEIN_BAD_MESSAGE' })
  }
})

t.test('a command yields one change per object, with the values before and after', async (t) => {
  const tables = bootstrappedFixture().tables
  const ops: Op[] = [
    makeTasks(1, 1),
    { op: 'tasks.assign', tasks: [1], nodes: ['node00000001'] },
    { op: 'kv.put', key: 'k', value: Uint8Array.of(1) },
  ]
  const { changes } = applyCommand(tables, command('x', [...ops, { op: 'kv.delete', key: 'k' }]), 50)
  t.match(changes, [{ type: 'set', kind: 'task', version: 50, object: { observed: 'assigned' }, was: undefined }])
  t.equal(changes.length, 1, 'a key that came and went within one command is no change')
  t.ok(Object.isFrozen(tables.task(1)))
  t.ok(Object.isFrozen(tables.spec('service00001', 1)?.task.command))
})

t.test('the total size of labels is limited from creation on, and the error stays short', async (t) => {
  const fixture = bootstrappedFixture()
  const node = (labels: Readonly<Record<string, string>>): Op => ({
    op: 'node.create',
    id: 'node00000009',
    name: 'many',
    role: 'worker',
    availability: 'active',
    labels,
    address: '',
    raftId: undefined,
  })
  const many = Object.fromEntries(Array.from({ length: 300 }, (_, at) => [`label${at}`, 'x'.repeat(250)]))
  t.match(fixture.apply(node(many)), { ok: false, code: 'ERR_SKEIN_TOO_LARGE' })
  const outcome = fixture.apply(node({ ['x'.repeat(1_000_000)]: 'y' }))
  t.match(outcome, { ok: false, code: 'ERR_SKEIN_INVALID_SPEC' })
  t.ok(JSON.stringify(outcome).length < 4_000, 'the error is short, because it is stored with the request')
})

t.test('rolling back a command restores the slot generations of a removed service', async (t) => {
  const fixture = bootstrappedFixture()
  fixture.apply(makeTasks(1, 3))
  const tasks = Array.from(fixture.tables.tasks(), ({ handle }) => handle)
  const forget: Op[] = [
    { op: 'service.remove', id: 'service00001' },
    { op: 'tasks.remove', tasks },
  ]
  const slots = [...fixture.tables.slotsOfService('service00001')]
  t.equal(slots.length, 3)
  t.match(fixture.apply(...forget, { op: 'service.remove', id: 'none' }), { ok: false })
  t.same([...fixture.tables.slotsOfService('service00001')], slots)
  t.same(brokenInvariants(fixture.tables), [])
  t.match(fixture.apply(...forget), { ok: true })
  t.same([...fixture.tables.slotsOfService('service00001')], [])
  t.same([...fixture.tables.servicesOfTasks()], [])
})
