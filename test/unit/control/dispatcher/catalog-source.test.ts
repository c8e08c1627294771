/**
 * Tests `CatalogSource`, with which the leader sends every node the catalog: the services, routes and tasks that proxies and name
 * lookups use. `openHarness` opens a store that commits at once, and `found` is the operation that bootstraps a cluster.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { CatalogSource } from '../../../../lib/control/dispatcher/catalog-source.js'
import { taskId } from '../../../../lib/model/tasks/task.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { Catalog } from '../../../../lib/runtime/discovery/index.js'
import { namesOn } from '../../../../lib/runtime/discovery/service-names.js'
import { description, found, newestLevel, node, openHarness } from '../../protocol/store/harness.js'

const [id, nodeId] = ['web000000000', 'node00000000']
const spec = { name: 'web', task: { command: ['work'] }, ports: [{ published: 80 }] }

/**
 * One service with all its tasks on one node. `table` is a worker's catalog, and `follow()` applies the next update to it and
 * returns that update.
 */
async function cluster(replicas: number, task: object = spec.task) {
  const { store, submit } = await openHarness()
  await submit(found, newestLevel)
  await submit(...node(nodeId))
  const source = new CatalogSource()
  store.onChange((changes) => void source.apply(store.view(), changes))
  const [next, table] = [source.reader(), new Catalog()]
  assert.equal(next(), undefined)
  await submit({ op: 'service.create', id, spec: { ...spec, task: task as typeof spec.task } })
  await submit({ op: 'tasks.create', service: id, specVersion: 1, slotFrom: 1, slotTo: replicas, desired: 'running' })
  const tasks = [...store.view().tasks()].map(({ handle }) => handle)
  await submit({ op: 'tasks.assign', tasks, nodes: tasks.map(() => nodeId) })
  const follow = () => {
    const update = next()
    if (update !== undefined) table.apply(update)
    return update
  }
  return { store, submit, tasks, table, follow }
}

t.test('a worker that reads updates at any pace ends up with the same ready tasks as the store', async (t) => {
  let readyCount = 0
  for (let seed = 1; seed <= 10; seed++) {
    const random = seededRandom(seed)
    const any = <T>(...items: T[]): T => items[Math.floor(random() * items.length)] as T
    const { store, submit, tasks, table, follow } = await cluster(20)
    for (let step = 0; step < 60; step++) {
      const task = any(...tasks)
      await submit(
        any<Op>(
          { op: 'tasks.observe', updates: [{ task, state: any('running', 'running', 'failed'), message: '' }] },
          any<Op>({ op: 'tasks.desire', tasks: [task], desired: 'shutdown' }, { op: 'tasks.remove', tasks: [task] }),
          { op: 'node.status', id: nodeId, state: any('ready', 'ready', 'down'), message: '' },
          { op: 'service.update', id, spec: { ...spec, ports: any<object[]>(spec.ports, [{}], []) } },
        ),
      )
      if (random() < 0.5) continue
      follow()
      const view = store.view()
      const isRouted = view.node(nodeId)?.state === 'ready' && view.service(id)?.spec.ports?.length === 1
      const ready = [...view.tasks()].filter((each) => isRouted && each.observed === 'running' && each.desired === 'running')
      assert.deepEqual(new Set(table.ready(id).map((each) => each.id)), new Set(ready.map(taskId)), `seed ${seed}`)
      readyCount += ready.length
    }
    await submit({ op: 'service.remove', id })
    follow()
    t.strictSame([table.services(), table.tasksOf(id), follow()], [[], [], undefined])
  }
  t.ok(readyCount > 100)
})

t.test("a hostname resolves on every node, unless it is another service's name", async (t) => {
  // Maps a container's `hostname` to the DNS names that its service gets. `#` stands for a replica's number.
  for (const [hostname, names] of Object.entries({
    Shop: ['shop', 'web'],
    'a.test': ['web'],
    'n{{.Task.Slot}}': ['n#', 'web'],
    '{{.Node.ID}}': ['web'],
  })) {
    const { table, follow } = await cluster(1, { image: 'web', container: { hostname } })
    follow()
    const web = table.service(id)!
    const [network, shop] = [web.networks[0]!.id, { ...web, id: 'other', name: 'shop' }]
    t.same(
      [...namesOn(network, [web]).keys()].sort(),
      names.flatMap((name) => [name, `${name}.default`]),
    )
    t.equal(web.dottedHostname, hostname === 'a.test' ? hostname : undefined)
    t.same(namesOn(network, [web, shop]).get('shop'), [shop])
  }
})

t.test('a container stays listed as away while the cluster waits for its node’s skein process to return', async (t) => {
  // Columns: the task (a container or a plain process), the recorded reason why its node is down, and whether it stays listed.
  for (const [task, message, isListed] of [
    [{ image: 'web' }, 'stopped; its containers keep running', true],
    [{ image: 'web' }, 'its process died', true],
    [{ image: 'web' }, 'stopped', false],
    [{ image: 'web' }, 'silent', false],
    [spec.task, 'stopped; its containers keep running', false],
  ] as const) {
    const { submit, tasks, table, follow } = await cluster(1, task)
    await submit({ op: 'tasks.observe', updates: tasks.map((each) => ({ task: each, state: 'running', message: '' })) })
    await submit({ op: 'node.status', id: nodeId, state: 'down', message })
    follow()
    const listed = table.tasksOf(id).map(({ state, isAway }) => [state, isAway])
    t.same(listed, isListed ? [['draining', true]] : [], message)
    await submit({ op: 'tasks.desire', tasks, desired: 'shutdown' })
    follow()
    t.same(table.tasksOf(id), [])
  }
})

t.test('a worker that is far behind gets the whole catalog, and then only changes', async (t) => {
  const { submit, tasks, table, follow } = await cluster(9_000)
  t.equal(follow()?.isComplete, true)
  t.equal(table.tasksOf(id).length, 9_000)
  await submit({ op: 'tasks.desire', tasks: tasks.slice(0, 1), desired: 'shutdown' })
  t.strictSame(
    follow()?.tasks.map(({ state }) => state),
    ['draining'],
  )
})

t.test('a path keeps its access rule while a task of the version that had the rule should still run', async (t) => {
  const { submit, tasks, table, follow } = await cluster(1)
  const [site, admin] = [{ host: 'shop.test' }, { host: 'shop.test', path: '/admin', allow: ['10.0.0.0/8'] }]
  // Submits an operation, and returns the paths of the service's catalog routes that have an IP allowlist.
  const guardedAfter = async (op: Op) => {
    await submit(op)
    follow()
    return table.service(id)?.routes?.flatMap(({ path, allow }) => (allow ? path : []))
  }
  const update = (changes: object) => guardedAfter({ op: 'service.update', id, spec: { ...spec, ...changes } })
  await update({ routes: [site, admin] })
  t.same(await update({ routes: [site] }), [], 'an access rule is removed at once if no task has to be replaced')
  await update({ routes: [site, admin] })
  t.same(await update({ routes: [site], task: { command: ['next'] } }), ['/admin'])
  const office = { name: 'office', task: spec.task, routes: [admin] }
  t.same(
    await guardedAfter({ op: 'service.create', id: 'office000000', spec: office }),
    [`/admin;${id}`],
    'if another service takes the path, the rule is kept under a path suffixed with the service id',
  )
  t.same(await guardedAfter({ op: 'service.remove', id: 'office000000' }), ['/admin'])
  t.same(await guardedAfter({ op: 'tasks.desire', tasks, desired: 'shutdown' }), [])
})

t.test('a container gets traffic only as a last resort while its engine is down, but not while its disk is full', async (t) => {
  const { submit, follow, table, tasks } = await cluster(1, { image: 'web' })
  await submit({ op: 'tasks.observe', updates: tasks.map((task) => ({ task, state: 'running', message: '' })) })
  // Columns: the status of the node's Docker driver (`runtime` is set if the engine responds), and whether the task is marked as
  // a last resort.
  for (const [docker, isFailing] of [
    [{ trouble: 'the engine is down' }, true],
    [{ runtime: 'Docker 28', trouble: 'the disk is full' }, undefined],
  ] as const) {
    const described = { ...description, drivers: ['docker'], driverStatus: { docker } }
    await submit({ op: 'node.status', id: nodeId, state: 'ready', message: '', description: described })
    follow()
    t.match(table.ready(id), [{ isFailing }], docker.trouble)
  }
})

t.test('a service with only the variable PORT is in the catalog, except while a node of 0.10.0 is up', async (t) => {
  const { submit, table, follow } = await cluster(1)
  const entryAfter = async (...ops: Op[]) => {
    await submit(...ops)
    follow()
    return [table.service(id)?.envPort, table.snapshot().tasks.length]
  }
  const withPort = (PORT: string): Op => ({
    op: 'service.update',
    id,
    spec: { name: 'web', task: { ...spec.task, env: { PORT } } },
  })
  const other = 'other0000000'
  const old = { ...description, software: { ...description.software, level: 10 } }
  t.same(await entryAfter(withPort('3000')), [3000, 1])
  t.same(await entryAfter(...node(other)), [3000, 1], 'a node that has not registered changes nothing')
  t.same(await entryAfter({ op: 'node.status', id: other, state: 'ready', message: '', description: old }), [undefined, 0])
  t.same(await entryAfter({ op: 'node.status', id: other, state: 'down', message: '' }), [3000, 1])
  t.same(await entryAfter(withPort('/tmp/socket')), [undefined, 0])
})
