/**
 * Tests `OwnEndpoints`, which turns the state changes of a node's own tasks into gossip. It attaches the node to their networks,
 * and publishes a row with the endpoint of each running task. `saw` reports a task's state, and `gone` that the task has been
 * forgotten.
 */
import t from 'tap'
import type { DesiredState, TaskState } from '../../../../lib/model/tasks/task.js'
import type { NetworkRef } from '../../../../lib/model/traffic/network.js'
import { OwnEndpoints } from '../../../../lib/peer/discovery/own-endpoints.js'
import type { EndpointRow } from '../../../../lib/protocol/contract/peers/endpoint-rows.js'
import type { AssignedTask } from '../../../../lib/protocol/contract/peers/session.js'
import { aTask } from '../../runtime/agent/fakes.js'

const a: NetworkRef = { id: 'a', name: 'a' }
const b: NetworkRef = { id: 'b', name: 'b' }

function setUp(address = '10.0.0.1:7946') {
  const reported: string[] = []
  const rows: EndpointRow[] = []
  const own = new OwnEndpoints(address, {
    attach: ({ id }) => reported.push(`attach ${id}`),
    detach: ({ id }) => reported.push(`detach ${id}`),
    set: ({ id }, task, row) => {
      reported.push(`set ${id} ${task} ${row.state}`)
      rows.push(row)
    },
    delete: ({ id }, task) => reported.push(`delete ${id} ${task}`),
  })
  const saw = (
    id: string,
    state: TaskState,
    networks: readonly NetworkRef[],
    desired: DesiredState = 'running',
    env = {},
  ): void => {
    const task = aTask(id, desired)
    own.saw({ ...task, spec: { ...task.spec, networks, env } } satisfies AssignedTask, { id, state, message: '' })
  }
  /** The sink's calls since the last check. */
  const takeEvents = (): string[] => reported.splice(0)
  return { own, saw, takeEvents, rows }
}

t.test(
  'a node belongs to a network from its first task there to the end of its last, and publishes rows for running tasks',
  async (t) => {
    const { saw, takeEvents } = setUp()
    saw('x', 'accepted', [a, b])
    t.same(takeEvents(), ['attach a', 'attach b'], 'an assigned task attaches its networks before it runs')
    saw('y', 'running', [a])
    saw('x', 'running', [a, b])
    t.same(takeEvents(), ['set a y ready', 'set a x ready', 'set b x ready'])
    saw('x', 'running', [a, b], 'shutdown')
    t.same(takeEvents(), ['set a x draining', 'set b x draining'])
    saw('x', 'shutdown', [a, b], 'shutdown')
    t.same(takeEvents(), ['delete a x', 'delete b x', 'detach b'])
    saw('y', 'failed', [a])
    t.same(takeEvents(), ['delete a y', 'detach a'])
  },
)

t.test('a task’s end is reported once; forgetting a live task also ends it', async (t) => {
  const { own, saw, takeEvents } = setUp()
  saw('x', 'running', [a])
  saw('x', 'complete', [a])
  takeEvents()
  saw('x', 'complete', [a], 'remove')
  own.gone('x')
  t.same(takeEvents(), [])
  saw('y', 'running', [a])
  own.gone('y')
  t.same(takeEvents(), ['attach a', 'set a y ready', 'delete a y', 'detach a'])
})

t.test('a task found ended at a restart detaches its network, unless another task uses it', async (t) => {
  const { saw, takeEvents } = setUp()
  saw('x', 'failed', [a])
  t.same(takeEvents(), ['detach a'])
  saw('y', 'running', [b])
  takeEvents()
  saw('z', 'failed', [b])
  t.same(takeEvents(), [])
})

t.test('all remaining endpoints are republished when the node’s address changes', async (t) => {
  const { own, saw, takeEvents, rows } = setUp()
  saw('x', 'running', [a, b])
  saw('y', 'running', [a])
  saw('z', 'accepted', [a])
  saw('y', 'failed', [a])
  takeEvents()
  rows.length = 0
  own.moved('10.0.0.2:7946')
  t.same(takeEvents(), ['set a x ready', 'set b x ready'])
  saw('z', 'running', [a])
  t.same([...new Set(rows.map(({ host }) => host))], ['10.0.0.2'])
})

t.test('an endpoint uses the node’s advertised host, and the port in the task’s PORT variable', async (t) => {
  for (const [address, host] of [
    ['10.0.0.1:7946', '10.0.0.1'],
    ['[fd00::1]:7946', 'fd00::1'],
    ['node-7.example:7946', 'node-7.example'],
  ] as const) {
    const { saw, rows } = setUp(address)
    saw('x', 'running', [a])
    t.same(rows, [{ serviceName: 'web', host, ports: [], state: 'ready' }])
  }
  for (const [PORT, ports] of [
    ['8080', [8080]],
    ['65535', [65535]],
    ['0', []],
    ['65536', []],
    ['', []],
    ['http', []],
    ['80 ', []],
    ['-1', []],
    ['1e3', []],
  ] as const) {
    const { saw, rows } = setUp()
    saw('x', 'running', [a], 'running', { PORT })
    t.same(rows[0]?.ports, ports, JSON.stringify(PORT))
  }
})
