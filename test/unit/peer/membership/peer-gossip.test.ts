/**
 * Tests how a manager treats the load report that a worker gossips, depending on its age and on the worker's state in the store.
 * `submit` applies operations to a real store, and `found` is the operation that bootstraps the cluster.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { encode } from '../../../../lib/base/wire/codec.js'
import { encodeGossip } from '../../../../lib/overlay/gossip/messages.js'
import { PeerGossip, type PeerGossipOptions } from '../../../../lib/peer/membership/peer-gossip.js'
import { loadPeriodMs, managersScope } from '../../../../lib/protocol/contract/peers/worker-rows.js'
import { found, newestLevel, node, openHarness } from '../../protocol/store/harness.js'

const [manager, worker] = ['manager00001', 'worker000001']

t.test(
  'a node’s report is visible until it goes stale, hidden while the node is down, and refused once it is removed',
  async (t) => {
    const { store, clock, submit } = await openHarness()
    await submit(found, newestLevel, ...node(worker))
    let deliver: (from: { readonly node: string; readonly role: 'worker' }, bytes: Uint8Array) => void = () => undefined
    const pool = {
      link: () => undefined,
      send: () => true,
      onMessage: (_channel: string, listener: typeof deliver) => {
        deliver = listener
      },
      observe: () => () => undefined,
    } as unknown as PeerGossipOptions['pool']
    const options = { node: manager, role: 'manager', epoch: 1, address: 'm:1', pool, clock, random: seededRandom(1) } as const
    await using gossip = new PeerGossip({ ...options, managers: () => [manager] })
    gossip.start()
    const unfollow = gossip.followStore(store, () => true)
    // Delivers a load report from the worker. `epoch` numbers the worker's starts, and `version` the entries (rows) that it has
    // gossiped since.
    const publish = (epoch: number, version: number, cpu: number): void => {
      const load = {
        count: version,
        cpu,
        memoryFreeBytes: 5,
        unreservedCpuNanos: 1,
        unreservedMemoryBytes: 1,
        tasks: 0,
        lagMs: 2,
      }
      const row = { table: 'load', key: '', version, value: encode(load) }
      const delta = { owner: worker, epoch, from: version - 1, to: version, gc: 0, max: version, reset: false, rows: [row] }
      deliver(
        { node: worker, role: 'worker' },
        encodeGossip({ type: 'deltas', scope: managersScope, deltas: [delta], push: true }),
      )
    }
    const publishTask = (epoch: number, version: number, state: string): void => {
      const row = { table: 'tasks', key: 'service00001.1.1', version, value: encode({ state, message: '' }) }
      const delta = { owner: worker, epoch, from: version - 1, to: version, gc: 0, max: version, reset: false, rows: [row] }
      deliver(
        { node: worker, role: 'worker' },
        encodeGossip({ type: 'deltas', scope: managersScope, deltas: [delta], push: true }),
      )
    }
    t.equal(gossip.loadOf(worker), undefined)
    publish(1, 1, 0.5)
    t.same(gossip.loadOf(worker), { cpu: 0.5, memoryFreeBytes: 5, lagMs: 2 })
    // The load meter has stopped: task rows keep changing, but the load row only repeats.
    for (let version = 2; version <= 9; version++) {
      clock.advance(loadPeriodMs / 2)
      publishTask(1, version, version % 2 === 0 ? 'running' : 'starting')
    }
    t.equal(gossip.loadOf(worker), undefined, 'stale')
    t.same(
      [...gossip.tasks.rows()].map(({ owner, key }) => [owner, key]),
      [[worker, 'service00001.1.1']],
      'although other rows arrived',
    )
    publish(1, 10, 0.6)
    t.match(gossip.loadOf(worker), { cpu: 0.6 })
    await submit({ op: 'node.status', id: worker, state: 'down', message: 'silent' })
    t.equal(gossip.loadOf(worker), undefined, 'down')
    await submit({ op: 'node.status', id: worker, state: 'ready', message: '' })
    t.match(gossip.loadOf(worker), { cpu: 0.6 }, 'and back')
    await submit({ op: 'node.remove', id: worker })
    publish(9, 1, 0.7)
    t.equal(gossip.loadOf(worker), undefined, 'a removed node is refused even with a higher epoch')
    t.equal(gossip.loadOf(manager), undefined)
    gossip.meterLoad({ reserved: () => ({ cpuNanos: 0, memoryBytes: 0, tasks: 0 }) }, () => ({
      certificateEndsMs: 7,
      datagrams: false,
    }))
    clock.advance(loadPeriodMs)
    t.match(
      gossip.loadOf(manager),
      { cpu: Number, certificateEnds: new Date(7), datagrams: false, clockAheadMs: 0 },
      'the local load includes health',
    )
    unfollow()
  },
)
