/**
 * Regression tests for crashes and permanent leader loss in the public `Raft` class, caused by hung disks, long backlogs and
 * removed voters. Peers run in this process, with a state machine whose commands are single bytes that it returns unchanged.
 */
import { cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { systemClock } from '../../../lib/base/system.js'
import { AppCode } from '../../../lib/raft/app-code.js'
import { Raft, type RaftPeerOptions, type RaftPeerStatus } from '../../../lib/raft/raft.js'
import { requestsRemembered, TypedMachine } from '../../../lib/raft/typed-machine.js'
import { MemoryFiles } from '../../../lib/raft/wal/memory-files.js'
import { isSettled } from '../../unit/raft/settled.js'

type Options = RaftPeerOptions<number, unknown>
type Machine = Options['stateMachine']

const machine = (more: Partial<Machine> = {}): Machine => ({
  codec: { encode: (command) => Buffer.of(command), decode: (bytes) => bytes[0] as number },
  apply: (command) => command,
  snapshot: () => [],
  restore: async (chunks) => {
    for await (const _ of chunks);
  },
  ...more,
})

/** Connected peers that a test can configure individually. */
function peerGroup(t: Test) {
  const peers = new Map<number, Raft<number, unknown>>()
  const cut = new Set<number>()
  t.teardown(() => Promise.all([...peers.values()].map((peer) => peer.stop())))
  const statuses = () => [...peers.values()].map((peer) => peer.status())
  const first = async (fits: (status: RaftPeerStatus) => boolean): Promise<Raft<number, unknown>> => {
    for (;;) {
      const found = [...peers.values()].find((peer) => fits(peer.status()))
      if (found !== undefined) return found
      await sleep(10)
    }
  }
  return {
    peers,
    cut,
    async open(id: number, options: Partial<Options> = {}): Promise<Raft<number, unknown>> {
      const peer = await Raft.open({
        id,
        clusterId: 'town',
        stateMachine: machine(),
        tickMs: 20,
        transport: {
          send: (to, frame) => {
            const isOpen = peers.has(to) && !cut.has(to) && !cut.has(id)
            if (isOpen) setImmediate(() => peers.get(to)?.receive(id, frame))
            return isOpen
          },
          sendSnapshotPiece: async (to, piece) => await (peers.get(to) as Raft<number, unknown>).receiveSnapshotPiece(id, piece),
        },
        ...options,
      } as Options)
      peers.set(id, peer)
      return peer
    },
    /** The leader, once its election is over for every peer. */
    founder: () => first((status) => isSettled(status, statuses())),
    leader: () => first(({ role }) => role === 'leader'),
  }
}

async function until(holds: () => boolean, withinMs = 20_000): Promise<void> {
  for (const endMs = Date.now() + withinMs; !holds(); await sleep(10)) if (Date.now() > endMs) throw new Error('not in time')
}

t.test('the remaining one of two voters leads alone, even after a crash right after the removal', async (t) => {
  const { peers, open, founder } = peerGroup(t)
  const dir = t.testdir()
  for (const id of [1, 2]) (await open(id, { bootstrap: [1, 2], dir: join(dir, String(id)) })).start()
  const first = await founder()
  const other = 3 - first.id
  await first.apply(1)
  await t.rejects(first.remove(first.id), { code: 'ERR_SKEIN_CONF_CHANGE', message: /transferLeadership\(\) first/ })
  t.same((await first.remove(other)).voters, [first.id])
  // What is on its disk at this moment is all that a crash leaves.
  cpSync(join(dir, String(first.id)), join(dir, 'crashed'), { recursive: true, filter: (path) => !path.endsWith('lock') })
  for (const id of [1, 2]) await peers.get(id)?.stop()
  peers.clear()
  const again = await open(first.id, { dir: join(dir, 'crashed') })
  again.start()
  await until(() => again.status().role === 'leader')
  t.equal(await again.apply(7), 7)
})

t.test('an election during a long, partly compacted backlog stops no peer', async (t) => {
  const { peers, open } = peerGroup(t)
  const files = new MemoryFiles()
  const before = await open(1, { bootstrap: [1], files, tickMs: 10, snapshotEveryEntries: 1e6 })
  before.start()
  await until(() => before.status().role === 'leader')
  for (let round = 0; round < 4; round++)
    await Promise.all(Array.from({ length: 2_000 }, () => before.apply(1, { deadlineMs: 60_000 })))
  await before.stop()
  peers.clear()
  const slow = machine({
    apply: () => {
      for (const endMs = performance.now() + 0.1; performance.now() < endMs;);
    },
  })
  const again = await open(1, { files, tickMs: 10, snapshotEveryEntries: 500, trailingEntries: 0, stateMachine: slow })
  again.start()
  const end = await Promise.race([again.ended, until(() => again.status().role === 'leader').then(() => 'leads')])
  t.equal(end, 'leads')
})

t.test('a leader whose disk hangs hands over to one whose disk does not', async (t) => {
  const { open, founder, leader } = peerGroup(t)
  const hung = new Set<number>()
  const released = Promise.withResolvers<void>()
  for (const id of [1, 2, 3]) {
    const files = new MemoryFiles()
    const create = files.create.bind(files)
    files.create = async (path) => {
      const file = await create(path)
      const write = file.write.bind(file)
      file.write = async (bytes, at) => {
        if (hung.has(id)) await released.promise
        await write(bytes, at)
      }
      return file
    }
    ;(await open(id, { bootstrap: [1, 2, 3], files })).start()
  }
  const first = await founder()
  await first.apply(1)
  hung.add(first.id)
  void first.apply(2).catch(() => undefined)
  await until(() => first.status().role !== 'leader')
  let next = await leader()
  while (next.id === first.id) next = await leader()
  t.equal(await next.apply(3), 3)
  released.resolve()
})

t.test('retrying a command with an undecodable result stops no peer', async (t) => {
  const { open } = peerGroup(t)
  const apply = () => ({ at: new Date(Number.NaN) })
  const peer = await open(1, { bootstrap: [1], stateMachine: machine({ apply }) })
  peer.start()
  await until(() => peer.status().role === 'leader')
  await peer.apply(1, { requestId: 'again' })
  t.equal(await peer.apply(1, { requestId: 'again' }), undefined)
  t.equal(peer.status().role, 'leader')
})

t.test('a stalled snapshot iterator does not block shutdown', async (t) => {
  const { open } = peerGroup(t)
  const requested = Promise.withResolvers<void>()
  const snapshot = async function* () {
    yield Buffer.of(1)
    requested.resolve()
    await new Promise<never>(() => undefined)
  }
  const peer = await open(1, { bootstrap: [1], stateMachine: machine({ snapshot }) })
  peer.start()
  await until(() => peer.status().role === 'leader')
  const taken = t.rejects(peer.snapshot(), { code: 'ERR_SKEIN_STOPPED' })
  await requested.promise
  await peer.stop()
  await taken
})

t.test('a non-string request id is refused, and an unencodable result stops no peer', async (t) => {
  const { open } = peerGroup(t)
  const circular: { self?: unknown } = {}
  circular.self = circular
  const peer = await open(1, { bootstrap: [1], stateMachine: machine({ apply: () => circular }) })
  peer.start()
  await until(() => peer.status().role === 'leader')
  await t.rejects(peer.apply(1, { requestId: 42 as unknown as string }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.equal(await peer.apply(1, { requestId: 'a' }), circular)
  t.equal(await peer.apply(1, { requestId: 'a' }), undefined, 'the result could not be stored, so the retry returns undefined')
  t.equal(peer.status().role, 'leader')
})

t.test('large remembered results are split into chunks within the snapshot limit', async (t) => {
  const member = { id: 1, clusterId: 'test', clock: systemClock }
  // `TypedMachine` wraps the app's state machine. It remembers each result by request id for retries, and includes these in
  // snapshots.
  const typed = new TypedMachine(new AppCode(machine({ apply: () => new Uint8Array(300_000) }), member))
  const { encode } = await import('../../../lib/base/wire/codec.js')
  for (let number = 1; number <= 100; number++) typed.apply(encode([`r${number}`, Buffer.of(1)]), { index: number, term: 1 })
  const sizes: number[] = []
  const chunks: Uint8Array[] = []
  for await (const chunk of await typed.snapshot()) {
    sizes.push(chunk.length)
    chunks.push(chunk)
  }
  t.ok(requestsRemembered > 100 && sizes.length > 2 && Math.max(...sizes) < 10_000_000, sizes.join())
  const again = new TypedMachine(new AppCode(machine(), member))
  await again.restore(
    (async function* () {
      yield* chunks
    })(),
  )
  const result = again.apply(encode(['r100', Buffer.of(1)]), { index: 101, term: 1 })
  t.equal((result as Uint8Array).length, 300_000)
})

t.test('a snapshot requested during an install completes', async (t) => {
  const { open, cut } = peerGroup(t)
  const leader = await open(1, { bootstrap: [1], files: new MemoryFiles(), trailingEntries: 0 })
  leader.start()
  await until(() => leader.status().role === 'leader')
  const requests = Promise.withResolvers<void>()
  let isHeld = false
  const slow = machine({
    snapshot: () => [Buffer.of(1)],
    restore: async (chunks) => {
      for await (const _ of chunks);
      if (isHeld) await requests.promise
    },
  })
  const learner = await open(2, { files: new MemoryFiles(), trailingEntries: 0, stateMachine: slow })
  learner.start()
  await leader.addLearner(2)
  await leader.apply(1)
  await until(() => learner.status().appliedIndex > 0)
  cut.add(2)
  for (let count = 0; count < 20; count++) await leader.apply(1)
  await leader.snapshot()
  isHeld = true
  cut.delete(2)
  await until(() => learner.status().commitIndex > learner.status().appliedIndex)
  const taken = learner.snapshot()
  requests.resolve()
  t.ok((await taken) > 0)
})

t.test('nothing of a snapshot is under way once a peer has stopped', async (t) => {
  const { open } = peerGroup(t)
  const dir = t.testdir()
  const chunk = Buffer.alloc(20 * 1024 * 1024, 1)
  const peer = await open(1, { bootstrap: [1], dir, stateMachine: machine({ snapshot: () => [chunk, chunk] }) })
  peer.start()
  await until(() => peer.status().role === 'leader')
  await peer.apply(1)
  const pending = t.rejects(peer.snapshot(), { code: 'ERR_SKEIN_STOPPED' })
  await sleep(10)
  await peer.stop()
  await pending
  t.same(
    readdirSync(join(dir, 'snapshots')).filter((name) => name.includes('tmp')),
    [],
  )
})
