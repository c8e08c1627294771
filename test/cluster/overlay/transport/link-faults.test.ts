/**
 * Tests `LinkFaults`, which injects network faults for chosen peers. `silent` blocks both directions, `deaf` blocks incoming
 * data, `mute` blocks outgoing data, and `refused` resets and refuses connections. `over` wraps a transport, `losing` a datagram
 * socket, and `trying` the failure detector's test connections.
 */
import { setImmediate as tick } from 'node:timers/promises'
import t from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import { testTransport } from '../../../../lib/lab/testing/transport-suite.js'
import {
  anyPeer,
  type Connection,
  type ConnectionEnd,
  LinkFaults,
  MemoryNetwork,
  WsTransport,
} from '../../../../lib/overlay/transport/index.js'
import { MemoryDatagrams } from '../../../unit/overlay/datagram/memory-datagrams.js'
import { until } from '../../../unit/overlay/transport/support.js'

const never = new AbortController().signal
const authority = await TestAuthority.make()
const server = authority.credentials('manager', 'servingnode0')
const client = authority.credentials('worker', 'diallingnode')

t.test('without a fault the wrapper behaves like the underlying network', async (t) => {
  // `testTransport` is the conformance suite that every transport must pass.
  await testTransport(t, {
    name: 'ws with faults',
    open: async () => {
      const transport = new LinkFaults().over(new WsTransport({ clock: systemClock }))
      return { client: transport, server: transport, listenAddress: '127.0.0.1:0' }
    },
  })
})

/** Records the first byte of each message that a connection receives, and how the connection ended. */
class Recorder {
  readonly heard: number[] = []
  end: ConnectionEnd | undefined

  constructor(connection: Connection) {
    connection.open({
      message: (bytes) => this.heard.push(bytes[0] ?? -1),
      drained: () => undefined,
      closed: (end) => {
        this.end = end
      },
    })
  }
}

/** Opens an in-memory connection between two hosts. Faults are injected at the `here` end only. */
async function pair() {
  const faults = new LinkFaults()
  const clock = new ManualClock()
  const switchboard = new MemoryNetwork(clock)
  let accepted: Connection | undefined
  const listener = await switchboard.host('there').listen('there:1', server, (connection) => {
    accepted = connection
  })
  const dial = faults.over(switchboard.host('here')).dial('there:1', client, never)
  await deliverPending(clock)
  const here = await dial
  const there = accepted as unknown as Connection
  return { faults, clock, switchboard, listener, here, there, hereHears: new Recorder(here), thereHears: new Recorder(there) }
}

/** Delivers the messages that are in flight. */
async function deliverPending(clock: ManualClock): Promise<void> {
  for (let times = 0; times < 5; times++) {
    await tick()
    clock.advance(1)
  }
  await tick()
}

t.test('a silent fault holds messages and delivers them in order after healing', async (t) => {
  const { clock, faults, here, there, hereHears, thereHears } = await pair()
  faults.set('servingnode0', 'silent')
  for (const byte of [1, 2, 3]) here.send(Uint8Array.of(byte))
  for (const byte of [4, 5]) there.send(Uint8Array.of(byte))
  await deliverPending(clock)
  t.same([hereHears.heard, thereHears.heard], [[], []])
  t.equal(here.bufferedBytes, 3, 'and counts as unsent')
  faults.heal('servingnode0')
  await deliverPending(clock)
  t.same(
    [hereHears.heard, thereHears.heard],
    [
      [4, 5],
      [1, 2, 3],
    ],
  )
  here.destroy()
})

t.test('a deaf end can still send, and a mute end can still receive', async (t) => {
  for (const [fault, isHeard] of [
    ['deaf', { here: false, there: true }],
    ['mute', { here: true, there: false }],
  ] as const) {
    const { clock, faults, here, there, hereHears, thereHears } = await pair()
    faults.set('there:1', fault)
    here.send(Uint8Array.of(1))
    there.send(Uint8Array.of(2))
    await deliverPending(clock)
    t.same({ here: hereHears.heard.length > 0, there: thereHears.heard.length > 0 }, isHeard, fault)
    here.destroy()
  }
})

t.test('a connection destroyed during a silent fault ends locally at once and remotely after healing', async (t) => {
  const { clock, faults, here, hereHears, thereHears } = await pair()
  faults.set(anyPeer, 'silent')
  here.send(Uint8Array.of(1))
  here.destroy()
  await deliverPending(clock)
  await deliverPending(clock)
  t.equal(thereHears.end, undefined)
  faults.heal(anyPeer)
  await deliverPending(clock)
  t.equal(hereHears.end?.evidence, 'reset')
})

t.test('a refused fault resets existing connections and fails new ones with ECONNREFUSED', async (t) => {
  const { clock, faults, switchboard, hereHears, thereHears } = await pair()
  faults.set('there:1', 'refused')
  await deliverPending(clock)
  t.same([hereHears.end?.evidence, thereHears.end?.evidence], ['reset', 'reset'])
  const dial = faults.over(switchboard.host('here')).dial('there:1', client, never)
  await t.rejects(dial, { code: 'ERR_SKEIN_UNREACHABLE', cause: { code: 'ECONNREFUSED' } })
})

t.test('one named peer is cut off, the others are not', async (t) => {
  const { clock, faults, here, thereHears } = await pair()
  faults.set('someoneelse0', 'silent')
  here.send(Uint8Array.of(1))
  await deliverPending(clock)
  t.same(thereHears.heard, [1])
  t.equal(faults.of('someoneelse0'), 'silent')
  t.equal(faults.of('servingnode0', 'there:1'), undefined)
  here.destroy()
})

t.test('a fault blocks datagrams in the same directions as connections', async (t) => {
  for (const [fault, isHeard] of [
    ['silent', { here: false, there: false }],
    ['deaf', { here: false, there: true }],
    ['mute', { here: true, there: false }],
    [undefined, { here: true, there: true }],
  ] as const) {
    const [faults, network] = [new LinkFaults(), new MemoryDatagrams()]
    const [here, there] = [faults.losing(network.bind('here:1')), network.bind('there:1')]
    const heard = { here: false, there: false }
    here.open(() => {
      heard.here = true
      return true
    })
    there.open(() => {
      heard.there = true
      return true
    })
    if (fault !== undefined) faults.set('there:1', fault)
    here.send('there:1', Uint8Array.of(1))
    there.send('here:1', Uint8Array.of(2))
    network.deliver()
    t.same(heard, isHeard, fault ?? 'no fault')
  }
})

t.test('a test connection to a faulty peer times out or is refused at once', async (t) => {
  const [faults, clock] = [new LinkFaults(), new ManualClock()]
  const trying = faults.trying(async () => 'accepting' as const, clock)
  t.equal(await trying('there:1', 500), 'accepting')
  faults.set('there:1', 'refused')
  t.equal(await trying('there:1', 500), 'refused')
  faults.set('there:1', 'silent')
  let saw: string | undefined
  const tried = trying('there:1', 500).then((response) => {
    saw = response
  })
  clock.advance(499)
  await tick()
  t.equal(saw, undefined)
  clock.advance(1)
  await tried
  t.equal(saw, 'silent')
})

t.test('closing a listener does not wait for connections that a fault blocks', async (t) => {
  const faults = new LinkFaults()
  const transport = faults.over(new WsTransport({ clock: systemClock }))
  const accepted: Connection[] = []
  const listener = await transport.listen('127.0.0.1:0', server, (connection) => accepted.push(connection))
  const dialled = await new WsTransport({ clock: systemClock }).dial(listener.address, client, never)
  const far = new Recorder(dialled)
  await until(() => accepted.length === 1)
  const near = new Recorder(accepted[0] as Connection)
  faults.set(anyPeer, 'silent')
  accepted[0]?.destroy()
  await until(() => near.end !== undefined)
  await listener.close()
  await until(() => far.end !== undefined)
  t.equal(far.end?.evidence, 'reset')
})
