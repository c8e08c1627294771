/**
 * Tests how a node monitors and repairs its WireGuard tunnels to other nodes. `sample` records the state that `wg` reports, and
 * `update` returns the arguments for `wg set`. A silent tunnel is one on which nothing has arrived for `silentMs`.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { readDump, silentMs, type WireGuardPeer, WireGuardPeers } from '../../../../lib/runtime/routed/tunnels.js'

const peer = { node: 'h2', publicKey: 'K', port: 7471, blocks: ['10.1.0.32/27'], isReady: true }
const keepalive = 'persistent-keepalive off peer K persistent-keepalive 25'

/** The WireGuard device's state. Without `fields`, it lacks the peer. `nat:4000` is an endpoint that WireGuard has learned. */
function stateOf(fields?: Partial<WireGuardPeer>) {
  const present = { endpoint: 'nat:4000', blocks: peer.blocks, hasHandshake: true, receivedBytes: 100, ...fields }
  return { publicKey: 'own', port: 7471, peers: new Map(fields && [['K', present]]) }
}

t.test('a tunnel is silent if a ready node sends nothing', async (t) => {
  // Takes two samples, `silentMs` apart. Returns whether the tunnel is silent, and whether a packet is known to have arrived
  // after 0 ms and after 1 ms. A higher byte count proves only that one arrived after the previous sample.
  const after = (fields: Partial<WireGuardPeer>, isReady = true) => {
    const tunnels = new WireGuardPeers()
    tunnels.sample([peer], stateOf({}), 0, [])
    tunnels.sample([{ ...peer, isReady }], stateOf(fields), silentMs, [])
    return [tunnels.isSilent(peer), tunnels.wasHeardSince(peer, 0), tunnels.wasHeardSince(peer, 1)]
  }
  t.same(after({}), [true, false, false], 'although its handshake is still valid')
  t.same(after({ receivedBytes: 132 }), [false, true, false])
  t.same(after({ receivedBytes: 248, hasHandshake: false }), [true, false, false], 'requests arrive, but replies are blocked')
  t.same(after({}, false), [false, false, false])
  const restarted = new WireGuardPeers()
  // The last argument lists the nodes that were reported as unreachable before skein restarted.
  restarted.sample([peer], stateOf({}), 0, ['h2'])
  t.ok(restarted.isSilent(peer), 'a restart of the peer does not clear the problem')
})

t.test('a working session is left alone, and an unresponsive one is restarted', async (t) => {
  const tunnels = new WireGuardPeers()
  const update = (atMs: number, fields?: Partial<WireGuardPeer>, peers = [peer]) => {
    tunnels.sample(peers, stateOf(fields), atMs, [])
    return tunnels.update(peers, stateOf(fields), () => 'h2:7471').join(' ')
  }
  const added = 'peer K allowed-ips 10.1.0.32/27'
  t.equal(update(0), `${added} endpoint h2:7471 ${keepalive}`)
  t.equal(update(2_000, {}), `peer K ${keepalive}`)
  t.equal(update(4_000, { blocks: [] }), `${added} ${keepalive}`)
  // After each 6 s of silence, the peer is removed and added again to force a handshake. It keeps its learned endpoint if it had
  // a handshake, and otherwise gets the configured one.
  t.equal(update(8_000, {}), `peer K remove ${added} endpoint nat:4000 ${keepalive}`)
  t.equal(update(14_000, { hasHandshake: false }), `peer K remove ${added} endpoint h2:7471 ${keepalive}`)
  t.equal(update(16_000, {}, []), 'peer K remove')
})

t.test("wg's dump output is parsed, and garbage causes no error", async (t) => {
  const word = fc.stringMatching(/^[\w+/:.]{1,44}$/)
  const row = fc.record({
    endpoint: fc.option(word, { nil: undefined }),
    blocks: fc.array(word),
    hasHandshake: fc.boolean(),
    receivedBytes: fc.nat(),
  })
  const readsBack = fc.property(word, row, (key, { endpoint, blocks, hasHandshake, receivedBytes }) => {
    const line = [key, '(none)', endpoint ?? '(none)', blocks.join() || '(none)', Number(hasHandshake), receivedBytes, 0, 'off']
    const { peers } = readDump(`secret\tpublic\t7471\toff\n${line.join('\t')}\n`)
    return JSON.stringify([...peers]) === JSON.stringify([[key, { endpoint, blocks, hasHandshake, receivedBytes }]])
  })
  const noise = fc.string({ unit: fc.constantFrom('\t', '\t', '\n', '1', 'x', ','), size: 'medium' })
  await t.resolves(fc.assert(readsBack, { seed: 1 }))
  await t.resolves(
    fc.assert(
      fc.property(noise, (text) => Number.isFinite(readDump(text).port)),
      { seed: 1 },
    ),
  )
})
