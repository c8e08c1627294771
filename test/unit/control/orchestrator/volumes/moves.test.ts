/**
 * Tests moving volumes between nodes under seeded faults. A move (a "transfer") goes through the phases `preparing`, `copying`
 * (in passes, while the tasks run), `stopping`, `syncing` (the last pass) and `starting` (the volume's owner has switched to the
 * new node). `dataCopies` records what it leaves behind: the `source`, or `partial` data after a failure. `isDropped` marks that
 * for deletion.
 *
 * The tables, the planners and the scheduler are real; the disks and the leader's controller are simulated.
 * `mounting(replicas, sources)` is a spec that mounts these volumes.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import { refOf } from '../../../../../lib/control/orchestrator/volumes/plan-copies.js'
import { planTransfers } from '../../../../../lib/control/orchestrator/volumes/plan-transfers.js'
import { targetsFor } from '../../../../../lib/control/orchestrator/volumes/targets.js'
import { opsAfterTransferFailure, workOf } from '../../../../../lib/control/orchestrator/volumes/work.js'
import { isActive, type Transfer } from '../../../../../lib/model/data/transfer.js'
import { isTerminal, type Task } from '../../../../../lib/model/tasks/task.js'
import type { Op } from '../../../../../lib/protocol/store/command.js'
import { groupOf, sourcesWithData } from '../../../../../lib/protocol/store/resources/transfer/queries.js'
import { boundVolumesOfTask, volumeOwnerOf } from '../../../../../lib/protocol/store/resources/volume/queries.js'
import { clusterOfThree, mounting } from '../../../scheduler/data-cluster.js'
import { runPlanner } from '../run-planner.js'

/** Runs one random scenario, and checks after every step that no write is lost. Returns the outcomes that occurred. */
function play(seed: number): readonly string[] {
  const random = seededRandom(seed)
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] as T
  const { cluster, nodes } = clusterOfThree()
  const { tables } = cluster
  const [db, tool] = [cluster.service('db', mounting(1, ['aa', 'bb'])), cluster.service('tool', mounting(1, ['bb']))]
  cluster.settle()
  /** The number of writes on each disk, keyed by `node volume`. An interrupted copy leaves -1. */
  const disks = new Map<string, number>()
  // The number of writes ever made to each volume.
  const writeCounts = new Map<string, number>()
  // Moved volumes that no task has used on their new node yet.
  const unproven = new Set<string>()
  const seen: string[] = []
  /** Work that a leader, possibly a deposed one, has begun and not yet reported. */
  const inFlight: (() => void)[] = []
  // Applies the operations. The store may refuse them, for example because they are out of date.
  const attempt = (...ops: readonly Op[]): void => {
    try {
      if (ops.length > 0) cluster.apply(...ops)
    } catch (error) {
      assert.match(String(error), /ERR_SKEIN_(PRECONDITION|ALREADY_EXISTS|NOT_FOUND)/)
    }
  }
  const isUp = (node: string): boolean => tables.node(node)?.state === 'ready'
  const runs = (task: Task): boolean => task.observed === 'running'

  /** Every running task writes once to each of its volumes, which must be owned by its node and have all earlier writes. */
  function write(): void {
    for (const task of [...tables.tasks()].filter(runs)) {
      for (const name of boundVolumesOfTask(tables, task)) {
        assert.equal(task.node, volumeOwnerOf(tables, name)?.node, `a second writer of ${name}`)
        assert.equal(disks.get(`${task.node} ${name}`), writeCounts.get(name), `a task runs on an empty or partial ${name}`)
        writeCounts.set(name, (writeCounts.get(name) ?? 0) + 1)
        disks.set(`${task.node} ${name}`, writeCounts.get(name) ?? 0)
        unproven.delete(name)
      }
    }
  }

  /** Begins the controller's next piece of work. The copy and its report are queued separately, so either can be late or lost. */
  function work(transfer: Transfer): void {
    const { id, from, to, parts } = transfer
    const kind = workOf(tables, transfer)
    if (kind === 'prepare') attempt({ op: 'transfer.step', id, from: 'preparing', to: 'copying' })
    if (kind === 'prepare' || kind === undefined) return
    attempt({ op: 'transfer.pass', id, pass: transfer.pass })
    const pass = transfer.pass + 1
    inFlight.push(() => {
      const now = tables.transfer(id)
      if (now?.pass !== pass || !isActive(now)) return
      const isCut = !isUp(from.node) || !isUp(to.node) || random() < 0.1
      for (const { source } of parts) disks.set(`${to.node} ${source}`, isCut ? -1 : (disks.get(`${from.node} ${source}`) ?? -1))
      const done: Op =
        kind === 'last-pass'
          ? { op: 'transfer.finish', id, pass, marks: {} }
          : { op: 'transfer.report', id, pass, isCaughtUp: true }
      if (isCut) attempt(...opsAfterTransferFailure(now, { why: 'cut', isFinal: false, errorsInARow: 1 }))
      else
        inFlight.push(() => {
          attempt(done)
          if (now.phase === 'syncing' && tables.transfer(id)?.phase === 'starting' && !seen.includes(id)) {
            seen.push(id, 'switched')
            for (const { source } of parts) unproven.add(source)
          }
        })
    })
  }

  /** Deletes dropped data from the nodes that are up. */
  function discard(): void {
    for (const { id, kind, node, sources } of [...tables.dataCopies()].filter((copy) => copy.isDropped && isUp(copy.node))) {
      for (const source of sources) disks.delete(`${node} ${source}`)
      seen.push(`dropped ${kind}`)
      attempt({ op: 'spare.forget', id })
    }
  }

  let serial = 0
  // Begins to move `aa`, and the volumes that must move with it, to a random node.
  const move = (): void => {
    const [from, to] = [tables.node(volumeOwnerOf(tables, 'aa')?.node ?? ''), tables.node(pick(nodes))]
    if (from === undefined || to === undefined || from === to) return
    const names = groupOf(tables, ['aa'], from.id)
    const parts = sourcesWithData(tables, names).map((source) => ({ source }))
    attempt({ op: 'transfer.begin', id: `m${serial++}`, kind: 'move', names, parts, from: refOf(from), to: refOf(to) })
  }
  // Runs the transfer planner, which must not drop a source before a task has used the data on the new node.
  const plan = (): void => {
    const retained = [...tables.dataCopies()].filter(({ kind, isDropped }) => kind === 'source' && !isDropped)
    attempt(...runPlanner(planTransfers, tables, cluster.nowMs).ops)
    for (const { id, sources } of retained)
      if (tables.dataCopy(id)?.isDropped)
        assert(!sources.every((source) => unproven.has(source)), 'the source went before a task ran')
  }
  const progress = [
    plan,
    () => cluster.pass(),
    () => cluster.obey(() => random() < 0.7),
    () => [...tables.transfers()].filter(isActive).forEach(work),
    () => inFlight.splice(Math.floor(random() * inFlight.length), 1)[0]?.(),
    () => inFlight.shift()?.(),
    discard,
  ]
  const disruptions = [
    move,
    move,
    () => inFlight.splice(0),
    () => cluster.nodeState(pick(nodes), 'down'),
    () => nodes.map((node) => cluster.nodeState(node, 'ready')),
    () => attempt({ op: 'node.update', id: pick(nodes), availability: pick(['drain', 'active', 'active'] as const) }),
    () =>
      cluster.update(
        db,
        mounting(
          pick([0, 1, 1, 2]),
          pick([
            ['aa', 'bb'],
            ['bb', 'aa'],
            ['aa', 'bb', 'cc'],
          ]),
        ),
      ),
    () => tables.service(tool) && attempt({ op: 'service.remove', id: tool }),
    () => attempt({ op: 'transfer.abandon', id: `m${serial - 1}`, as: 'cancelled', reason: '' }),
  ]
  const runStep = (action: () => unknown): void => {
    action()
    write()
    cluster.nowMs += 300
    for (const [name, count] of writeCounts)
      assert.equal(disks.get(`${volumeOwnerOf(tables, name)?.node} ${name}`), count, `${name} has lost writes`)
  }
  write()
  for (let step = 0; step < 200; step++) runStep(step < 2 ? move : pick(random() < 0.08 ? disruptions : progress))
  // End the faults, and check that every move finishes and cleans up.
  for (const id of nodes)
    attempt({ op: 'node.status', id, state: 'ready', message: '' }, { op: 'node.update', id, availability: 'active' })
  cluster.update(db, mounting(1, ['aa', 'bb']))
  const isOpen = (): boolean =>
    [...tables.dataCopies()].length > 0 ||
    [...tables.transfers()].some((each) => isActive(each) || each.phase === 'starting') ||
    !cluster.tasks(db).some((task) => runs(task) && !isTerminal(task.observed))
  for (let round = 0; isOpen(); round++) {
    assert(round < 200, 'the move never ends, or leaves data behind')
    for (const action of progress) {
      runStep(action)
      while (inFlight.length > 0) runStep(() => inFlight.shift()?.())
    }
  }
  assert.equal(disks.size, writeCounts.size, 'a node has data that nothing knows of')
  return seen
}

t.test('under faults a move never has two writers, never starts a task on partial data, and keeps its source', async (t) => {
  const seen = new Set<string>()
  for (let seed = 1; seed <= 100; seed++) {
    try {
      for (const each of play(seed)) seen.add(each)
    } catch (error) {
      return void t.fail(`seed ${seed}: ${error}`)
    }
  }
  for (const each of ['switched', 'dropped source', 'dropped partial']) t.ok(seen.has(each), each)
})

t.test('a move deletes the source volumes, but keeps bind-mounted directories', async (t) => {
  for (const sources of [['aa', '/srv/bb'], ['/srv/bb']]) {
    const { cluster } = clusterOfThree()
    const { tables } = cluster
    cluster.service('db', mounting(1, sources))
    cluster.settle()
    // A bind-mounted directory is recorded as `path@service.replica`.
    const from = tables.node(volumeOwnerOf(tables, '/srv/bb@db.1')?.node ?? '')
    const names = groupOf(tables, ['/srv/bb@db.1'], from?.id ?? '')
    const [to, other] = targetsFor(tables, names, from?.id)
    assert(from && to)
    t.equal(targetsFor(tables, names, from.id, [{ to: refOf(to) }])[0], other, 'a second move of a drain takes another node')
    const parts = sourcesWithData(tables, names).map((source) => ({ source }))
    cluster.apply({ op: 'transfer.begin', id: 'm', kind: 'move', names, parts, from: refOf(from), to: refOf(to) })
    cluster.apply({ op: 'transfer.step', id: 'm', from: 'preparing', to: 'stopping' })
    for (let round = 0; round < 10; round++) {
      const { phase, pass = 0 } = tables.transfer('m') ?? {}
      if (phase === 'syncing') cluster.apply({ op: 'transfer.finish', id: 'm', pass, marks: {} })
      for (const op of runPlanner(planTransfers, tables, cluster.nowMs).ops) cluster.apply(op)
      cluster.settle()
      cluster.nowMs += 5_000
    }
    const left = Array.from(tables.dataCopies(), ({ kind, sources, isDropped }) => `${isDropped ? 'dropped' : kind} ${sources}`)
    // `replaced` data stays until an operator discards it.
    t.same(left.sort(), [...(sources.length > 1 ? ['dropped aa'] : []), 'replaced /srv/bb'])
  }
})
