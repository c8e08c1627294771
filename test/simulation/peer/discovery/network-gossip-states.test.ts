/**
 * Tests that the state which `NetworkGossip` keeps for failed, departed and removed nodes stays bounded under constant churn.
 * Each node gossips its tasks' endpoints as rows, and is called their owner. The rows of a failed or departed owner are hidden at
 * first, and dropped later: within an hour if it left, and after a day if it failed. Membership is the failure detector's view of
 * the nodes, and an epoch numbers the starts of a node.
 */
import t, { type Test } from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { encode } from '../../../../lib/base/wire/codec.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { NetworkRef } from '../../../../lib/model/traffic/network.js'
import { Gossip } from '../../../../lib/overlay/gossip/index.js'
import { encodeGossip } from '../../../../lib/overlay/gossip/messages.js'
import { NetworkGossip, type NetworkGossipOptions } from '../../../../lib/peer/discovery/network-gossip.js'
import type { PeerMembership } from '../../../../lib/peer/membership/peer-membership.js'
import { endpointTable, scopeOf } from '../../../../lib/protocol/contract/peers/endpoint-rows.js'

const hourMs = 3_600_000
const [networkA, networkB, networkC] = ['a', 'b', 'c'].map((name) => ({ id: `network0000${name}`, name })) as [
  NetworkRef,
  NetworkRef,
  NetworkRef,
]

/** A worker on network a, without links, whose membership view the test controls. */
function worker(t: Test) {
  const clock = new ManualClock()
  const gossip = new Gossip({
    self: 'w1',
    epoch: 1,
    clock,
    random: seededRandom(1),
    send: () => true,
    accepts: () => true,
    timing: { flushMs: 10_000, syncMs: 60_000 },
  })
  const evaluated: string[] = []
  const setOwnerState = gossip.setOwnerState.bind(gossip)
  gossip.setOwnerState = (owner, ...rest) => {
    evaluated.push(owner)
    setOwnerState(owner, ...rest)
  }
  const pool = { link: () => undefined } as unknown as NetworkGossipOptions['pool'] // only the part that is used
  const networks = new NetworkGossip({ node: 'w1', role: 'worker', gossip, pool, clock, managers: () => [] })
  const states = new Map<string, 'alive' | 'failed' | 'left'>()
  const observers = new Set<(node: string) => void>()
  const members: Pick<PeerMembership, 'member' | 'presentStart' | 'observe' | 'members'> = {
    member: (node) => {
      const state = states.get(node)
      return state && { state, accusers: 0, isRefused: false, sinceMs: 0, heardMs: 0 }
    },
    presentStart: (node) => (states.get(node) === 'alive' ? 0 : undefined),
    observe: (changed) => {
      observers.add(changed)
      return () => observers.delete(changed)
    },
    members: () => [],
  }
  networks.followMembers(members)
  networks.attach(networkA)
  gossip.start()
  t.teardown(async () => {
    networks.stop()
    await gossip.stop()
  })
  return {
    networks,
    // Sets a node's membership state, and notifies the observers.
    is(node: string, state: 'alive' | 'failed' | 'left'): void {
      states.set(node, state)
      for (const observer of observers) observer(node)
    },
    /** Like real membership, this notifies no observer. */
    forget: (node: string) => states.delete(node),
    pass(ms: number): void {
      clock.advance(ms)
      networks.check()
    },
    /** Joins a network, and returns the nodes whose state is passed to it. That reveals which nodes are still remembered. */
    evaluatedIn(network: NetworkRef): readonly string[] {
      evaluated.length = 0
      networks.attach(network)
      return evaluated
    },
    // Delivers one endpoint row of `owner`, relayed by a manager.
    hear(owner: string, version: number): void {
      const value = encode({ serviceName: 's', host: 'h', ports: [], state: 'ready' })
      const row = { table: endpointTable, key: 'service0000a.1.1', version, value }
      const delta = { owner, epoch: 1, from: 0, to: version, gc: 0, max: version, reset: false, rows: [row] }
      gossip.receive('m1', encodeGossip({ type: 'deltas', scope: scopeOf(networkA), deltas: [delta], push: true }))
    },
    /** Delivers a retraction of all the owner's rows, as if it had happened before this node joined the network. */
    hearEnd(owner: string): void {
      const delta = { owner, epoch: 2, from: 0, to: 1, gc: 1, max: 1, reset: true, rows: [] }
      gossip.receive('m1', encodeGossip({ type: 'deltas', scope: scopeOf(networkA), deltas: [delta], push: true }))
    },
    // The nodes about which gossip keeps any state.
    known: () => gossip.known(scopeOf(networkA)),
    // Whether the owner's rows are stored, even if hidden.
    holds: (owner: string) => gossip.holds(scopeOf(networkA), owner),
    // The owners of the visible rows.
    owners: () => [...networks.rows()].map(({ owner }) => owner),
  }
}

t.test('the state of a node that membership forgot is dropped once none of its rows are hidden', async (t) => {
  const w = worker(t)
  const nodes = (word: string) => Array.from({ length: 50 }, (_, number) => `${word}${number}`)
  for (const node of nodes('failed')) w.is(node, 'failed')
  for (const node of nodes('left')) w.is(node, 'left')
  w.is('known', 'failed')
  w.networks.remove(['removed'])
  for (const node of [...nodes('failed'), ...nodes('left')]) w.forget(node)
  w.pass(hourMs)
  t.same([...w.evaluatedIn(networkB)].sort(), ['known', 'removed', ...nodes('failed')].sort())
  w.pass(24 * hourMs)
  w.pass(2 * 60_000) // expires the rows that network b hid an hour later
  w.pass(hourMs)
  t.same([...w.evaluatedIn(networkC)].sort(), ['known', 'removed'])
})

t.test('a forgotten node that returns is accepted in the same epoch that was dropped', async (t) => {
  const w = worker(t)
  for (const [node, state] of [
    ['w2', 'left'],
    ['w3', 'failed'],
  ] as const) {
    w.is(node, 'alive')
    w.hear(node, 1)
    t.same(w.owners(), [node])
    w.is(node, state)
    t.same(w.owners(), [])
    w.pass(25 * hourMs)
    w.forget(node)
    w.pass(hourMs)
    w.hear(node, 2)
    t.same(w.owners(), [], 'rows relayed by another node are refused')
    w.is(node, 'alive')
    w.hear(node, 3)
    t.same(w.owners(), [node])
    w.is(node, 'left')
  }
})

t.test('rows of a node unknown to membership stay hidden, and expire like those of a failed node', async (t) => {
  const w = worker(t)
  for (const node of ['w2', 'w3']) w.hear(node, 1)
  t.same(w.owners(), [])
  w.is('w2', 'alive')
  t.same(w.owners(), ['w2'])
  w.pass(hourMs)
  w.is('w3', 'alive')
  t.same(w.owners(), ['w2', 'w3'], 'an hour later too')
  w.hear('w4', 1)
  w.pass(hourMs)
  t.ok(w.holds('w4'))
  w.pass(25 * hourMs)
  t.notOk(w.holds('w4'))
  t.same(w.owners(), ['w2', 'w3'])
})

t.test('a node that joins a network late keeps the state of dead nodes no longer than others do', async (t) => {
  const w = worker(t)
  const before = w.known()
  w.hearEnd('gone')
  t.same(w.known(), [...before, 'gone'])
  for (let hour = 0; hour < 26; hour++) w.pass(hourMs)
  t.same(w.known(), before)
})
