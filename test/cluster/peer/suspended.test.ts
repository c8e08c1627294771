/**
 * Tests a host that is suspended like a laptop: its process is paused, its traffic is dropped, and its wall clock is an hour
 * later on resume. `laptop.stop()` sends SIGSTOP, and `laptop.goOn()` sends SIGCONT.
 */
import t from 'tap'
import { systemClock } from '../../../lib/base/system.js'
import { connect, type Peer, type PeerOptions, type ServiceSpec } from '../../../lib/index.js'
import { LinkFaults } from '../../../lib/overlay/transport/index.js'
import { createPeerOver } from '../../../lib/peer/peer.js'
import { formatJoinString, parseJoinString } from '../../../lib/protocol/security/index.js'
import { eventually, type Teardown } from '../../support/cluster.js'
import { ChildProcessPeer } from '../child-process-peer.js'
import { realNetwork, withFaults } from '../test-nodes.js'

t.setTimeout(240_000)

const hourMs = 3_600_000

/** The peers that run in this process, with a way to cut them all off from the suspended host. */
class LocalPeers {
  readonly #t: Teardown
  readonly #faults: LinkFaults[] = []

  constructor(t: Teardown) {
    this.#t = t
  }

  async add(options: PeerOptions): Promise<Peer> {
    const faults = new LinkFaults()
    this.#faults.push(faults)
    const network = withFaults(realNetwork(systemClock), faults)
    const peer = await createPeerOver(network, { ...options })
    this.#t.teardown(() => peer.stop())
    return peer
  }

  /** Silently drops all traffic to and from these ids or addresses. */
  lose(names: readonly string[]): void {
    for (const faults of this.#faults) for (const name of names) faults.set(name, 'silent')
  }

  heal(names: readonly string[]): void {
    for (const faults of this.#faults) for (const name of names) faults.heal(name)
  }
}

const sleeper = (name: string, more: Partial<ServiceSpec> = {}): ServiceSpec => ({
  name,
  mode: { replicas: 1 },
  task: { driver: 'process', command: ['sh', '-c', 'exec sleep 600'] },
  ...more,
})
const onLaptop = { placement: { constraints: ['node.labels.place == laptop'] } }

/** The service's tasks that are both desired and observed running, as `id@node`. */
async function running(peer: Peer, service: string): Promise<string[]> {
  const { items } = await peer.tasks.list({ service })
  const live = items.filter(({ observed, desired }) => observed === 'running' && desired === 'running')
  return live.map(({ id, nodeName }) => `${id}@${nodeName}`).sort()
}

/** Every state that any node's record takes from now on, through this peer. */
function watchStates(t: Teardown, peer: Peer): { readonly of: (isMeant: (name: string) => boolean) => string[] } {
  const seen: [string, string][] = []
  const over = new AbortController()
  const reading = (async () => {
    for await (const change of peer.watch({ kinds: ['node'], signal: over.signal })) {
      if (change.type !== 'set') continue
      const { name = '', state = '' } = change.object as { name?: string; state?: string }
      seen.push([name, state])
    }
  })()
  t.teardown(async () => {
    over.abort()
    await reading
  })
  return { of: (isMeant) => seen.flatMap(([name, state]) => (isMeant(name) ? [`${name} ${state}`] : [])) }
}

const hasLoggedSuspension = (messages: readonly string[]): boolean =>
  messages.some((message) => message.includes('this host slept'))
const stateOf = async (peer: Peer, name: string): Promise<string> => (await peer.nodes.get(name)).state

t.test(
  'a worker suspended until declared down detects the suspension, gets no other node marked down, and keeps unreplaced tasks',
  async (t) => {
    const localPeers = new LocalPeers(t)
    const first = await localPeers.add({ name: 'm1', availability: 'drain' })
    const join = await first.invite('worker')
    await localPeers.add({ name: 'w1', join })
    await localPeers.add({ name: 'w2', join })
    const laptop = await ChildProcessPeer.start(t, { join, labels: { place: 'laptop' } })
    const { id } = await first.nodes.get('laptop')
    await first.services.create(sleeper('pinned', onLaptop))
    await first.services.create(sleeper('spread', { mode: { replicas: 3 } }))
    await eventually(
      'all run',
      async () => (await running(first, 'spread')).length === 3 && (await running(first, 'pinned')).length === 1,
    )
    const [pinned, spread] = [await running(first, 'pinned'), await running(first, 'spread')]
    const elsewhere = spread.filter((task) => !task.endsWith('@laptop'))
    t.equal(elsewhere.length, 2)
    const states = watchStates(t, first)

    const names = [id, laptop.ready.address]
    localPeers.lose(names)
    laptop.stop()
    await eventually('the laptop is marked down', async () => (await stateOf(first, 'laptop')) === 'down')
    await eventually('its share runs elsewhere', async () => {
      const tasks = await running(first, 'spread')
      return tasks.length === 3 && tasks.every((task) => !task.endsWith('@laptop'))
    })
    const replaced = await running(first, 'spread')
    laptop.jump({ clock: 'wall', byMs: hourMs })
    localPeers.heal(names)
    laptop.goOn()

    await eventually('it finds out that it slept', async () => hasLoggedSuspension(laptop.logs))
    await eventually('it is ready', async () => (await stateOf(first, 'laptop')) === 'ready')
    await eventually('the pinned task runs on the laptop', async () => (await running(first, 'pinned')).length === 1)
    t.same(await running(first, 'pinned'), pinned, 'the same task, never restarted')
    t.same(await running(first, 'spread'), replaced, 'and what was replaced stays where it is')
    t.ok(
      elsewhere.every((task) => replaced.includes(task)),
      'nobody else’s task was touched',
    )
    t.same(
      states.of((name) => name !== 'laptop').filter((state) => !state.endsWith(' ready')),
      [],
      'all other nodes stayed ready',
    )
  },
)

t.test('a resumed leader serves no stale read, follows the new leader, and keeps its task', async (t) => {
  const laptop = await ChildProcessPeer.start(t, { labels: { place: 'laptop' } })
  const join = laptop.ready.invite as string
  const localPeers = new LocalPeers(t)
  const first = await localPeers.add({ name: 'm1', join })
  await localPeers.add({ name: 'm2', join })
  await eventually('three voters', async () => first.status().quorum.voters === 3)
  const { id } = await first.nodes.get('laptop')
  t.equal(first.status().leader, id)
  await first.services.create(sleeper('pinned', onLaptop))
  await eventually('it runs', async () => (await running(first, 'pinned')).length === 1)
  const pinned = await running(first, 'pinned')
  await first.kv.put('k', 'old')
  const { token } = parseJoinString(join)
  await using client = await connect(formatJoinString({ token, addresses: [laptop.ready.address] }))
  t.equal(Buffer.from((await client.kv.get('k'))?.value ?? []).toString(), 'old')

  const names = [id, laptop.ready.address]
  localPeers.lose(names)
  laptop.stop()
  await eventually('somebody else leads', async () => ![undefined, id].includes(first.status().leader))
  await first.kv.put('k', 'new')
  await eventually('the laptop is marked down', async () => (await stateOf(first, 'laptop')) === 'down')
  const leader = first.status().leader
  const states = watchStates(t, first)
  // Send the read during the suspension, so that the old leader handles it before any peer's message.
  const reading = client.kv.get('k', { deadlineMs: 20_000 }).then(
    (found) => Buffer.from(found?.value ?? []).toString(),
    (error: unknown) => error,
  )
  laptop.jump({ clock: 'wall', byMs: hourMs })
  laptop.goOn()
  await eventually('it finds out that it slept', async () => hasLoggedSuspension(laptop.logs))
  localPeers.heal(names)
  const read = await reading
  t.not(read, 'old', 'the read is not stale')
  await eventually('it is ready', async () => (await stateOf(first, 'laptop')) === 'ready')
  await eventually('its task runs', async () => (await running(first, 'pinned')).length === 1)
  t.same(await running(first, 'pinned'), pinned, 'the same task, never restarted')
  t.equal(first.status().leader, leader, 'the new leader stays leader')
  t.same(
    states.of((name) => name !== 'laptop').filter((state) => !state.endsWith(' ready')),
    [],
    'all other nodes stayed ready',
  )
  await client.kv.put('k', 'newer')
  t.equal(Buffer.from((await first.kv.get('k'))?.value ?? []).toString(), 'newer')
})

t.test('no task is lost when a worker’s clocks jump an hour ahead and back', async (t) => {
  const localPeers = new LocalPeers(t)
  const first = await localPeers.add({ name: 'm1', availability: 'drain' })
  const join = await first.invite('worker')
  await localPeers.add({ name: 'w1', join })
  const laptop = await ChildProcessPeer.start(t, { join, labels: { place: 'laptop' } })
  await first.services.create(sleeper('pinned', onLaptop))
  await eventually('it runs', async () => (await running(first, 'pinned')).length === 1)
  const pinned = await running(first, 'pinned')
  const states = watchStates(t, first)
  for (const jump of [
    { clock: 'wall', byMs: hourMs },
    { clock: 'wall', byMs: -2 * hourMs },
    { clock: 'monotonic', byMs: hourMs },
  ] as const) {
    laptop.jump(jump)
    const heard = Number(first.metrics().skein_swim_received_total)
    await eventually('more gossip has arrived', async () => Number(first.metrics().skein_swim_received_total) > heard + 5)
    await eventually('it is ready', async () => (await stateOf(first, 'laptop')) === 'ready')
    t.same(await running(first, 'pinned'), pinned, `${jump.clock} by ${jump.byMs}`)
  }
  await eventually('its log reports the jump', async () => hasLoggedSuspension(laptop.logs))
  t.ok(hasLoggedSuspension(laptop.logs), 'it noticed')
  t.notOk(
    states.of(() => true).some((state) => state.endsWith(' down')),
    states.of(() => true).join(', '),
  )
})
