/**
 * Tests that the response to `nodes.list` fits in one RPC message when the store has the maximum number of nodes (`nodesMax`) and
 * their records use nearly all the bytes allowed (`nodesBytesMax`).
 */
import t from 'tap'
import { channels } from '../../../../../lib/base/wire/channels.js'
import { encode } from '../../../../../lib/base/wire/codec.js'
import { ControlServer } from '../../../../../lib/control/manager/api/control-server.js'
import type { ControlDeps } from '../../../../../lib/control/manager/api/deps.js'
import { nodesBytesMax, nodesMax } from '../../../../../lib/model/nodes/node.js'
import type { MethodResult } from '../../../../../lib/protocol/contract/control.js'
import type { Op } from '../../../../../lib/protocol/store/command.js'
import type { Tables } from '../../../../../lib/protocol/store/tables.js'
import { found, newestLevel, openHarness } from '../../../protocol/store/harness.js'

/** The longest status message that the leader records for a node. */
const message = 'silent together with many others: nothing is moved until it is clear who is cut off'
const large = Number.MAX_SAFE_INTEGER

t.test('the largest possible node list fits in one message', async (t) => {
  const { store, submit } = await openHarness()
  await submit(found, newestLevel)
  const label = 'x'.repeat(Math.floor(nodesBytesMax / nodesMax) - 226)
  const hostname = 'h'.repeat(188)
  const perCommand = 1_000
  for (let from = 0; from < nodesMax; from += perCommand) {
    const ops = Array.from({ length: perCommand }, (_, at): readonly Op[] => {
      const id = `n${String(from + at).padStart(11, '0')}`
      const resources = { cpuNanos: large, memoryBytes: large }
      const description = { hostname, os: '', arch: '', pid: 2 ** 31, resources, drivers: [] }
      const about = { role: 'worker', availability: 'active', address: '', raftId: 1 + from + at } as const
      return [
        { op: 'node.create', id, name: id, labels: { l: label }, ...about },
        { op: 'node.status', id, state: 'degraded', message, description },
        { op: 'node.desire', id, role: 'manager' },
      ]
    })
    await submit(...ops.flat())
  }
  const { nodesBytes } = store.view() as Tables
  t.ok(nodesBytes <= nodesBytesMax && nodesBytes > nodesBytesMax * 0.99, `${nodesBytes} bytes are said`)
  const deps = {
    store,
    status: () => ({ quorum: { voters: 1, reachable: 1 } }),
    quorum: () => ({ voters: 1, reachable: 1 }),
    leading: () => true,
    linearizable: async () => undefined,
    raftRole: () => 'learner',
    leaderNode: () => undefined,
    features: () => ({ offers: { unrecordedSilence: () => undefined } }),
    load: () => ({
      cpu: 0.123,
      memoryFreeBytes: large,
      lagMs: 1.234,
      diskFreeBytes: large,
      syncMs: 99_999,
      datagrams: false,
      certificateEnds: new Date(Date.UTC(2100, 0)),
      clockAheadMs: -86_400_000,
    }),
  }
  const server = new ControlServer(deps as unknown as ControlDeps, {} as never)
  const list: MethodResult<'nodes.list'> = await server.carryOut('nodes.list', {}, { requestId: 'r', deadlineMs: 1_000 })
  t.equal(list.items.length, nodesMax)
  t.same(list.items[0]?.load, { cpu: 0.123, memoryFreeBytes: large, lagMs: 1.234 }, 'a long list omits the health of workers')
  const one: MethodResult<'nodes.get'> = await server.carryOut(
    'nodes.get',
    { ref: list.items[0]?.id ?? '' },
    { requestId: 'r', deadlineMs: 1_000 },
  )
  t.match(one.load, { syncMs: 99_999 }, 'a single node includes its full load')
  const sizeBytes = encode({ type: 'result', id: large, value: list }).length
  t.comment(`${sizeBytes} of ${channels.rpc.maxBytes} bytes`)
  t.ok(sizeBytes < channels.rpc.maxBytes * 0.97, `${sizeBytes} bytes`)
})
