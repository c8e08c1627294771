/**
 * Tests the automatic renewal of the nodes' 90-day certificates. The tests age them by advancing the wall clock, while short
 * timers and connections run in real time.
 */
import { X509Certificate } from 'node:crypto'
import t from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import type { Peer, PeerOptions } from '../../../../lib/index.js'
import { type Connection, type Transport, WsTransport } from '../../../../lib/overlay/transport/index.js'
import { createPeerOver } from '../../../../lib/peer/peer.js'
import { KeyStore } from '../../../../lib/protocol/security/index.js'
import { eventually, freshDir } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'
import { JumpingClock } from '../../jumping-clock.js'

const dayMs = 86_400_000
/** Timers longer than this are assumed to wait for a wall-clock time. */
const longMs = 10 * 60_000

/** A wall clock that can be advanced. Advancing it fires long timers and leaves short timers alone. */
class Calendar extends JumpingClock {
  readonly #waits = new Set<() => void>()

  override after(delayMs: number, action: () => void): () => void {
    if (delayMs < longMs) return super.after(delayMs, action)
    this.#waits.add(action)
    return () => this.#waits.delete(action)
  }

  advanceBy(byMs: number): void {
    this.jump(byMs)
    const waits = [...this.#waits]
    this.#waits.clear()
    for (const action of waits) action()
  }
}

/** A WebSocket transport that tracks its open outbound connections. */
class TrackingTransport implements Transport {
  readonly open = new Set<Connection>()
  readonly #inner = new WsTransport({ clock: systemClock })
  readonly listen = this.#inner.listen.bind(this.#inner)

  async dial(...args: Parameters<Transport['dial']>): Promise<Connection> {
    const connection = await this.#inner.dial(...args)
    const open = connection.open.bind(connection)
    connection.open = (user) => {
      this.open.add(connection)
      open({
        message: (bytes) => user.message(bytes),
        drained: () => user.drained(),
        closed: (end) => {
          this.open.delete(connection)
          user.closed(end)
        },
      })
    }
    return connection
  }
}

/** Resolves once the set of open connections has been stable for two seconds. */
async function settled(transport: TrackingTransport): Promise<ReadonlySet<Connection>> {
  let last = new Set<Connection>()
  let sinceMs = performance.now()
  await eventually('links have settled', async () => {
    const isSame = last.size === transport.open.size && [...last].every((each) => transport.open.has(each))
    if (!isSame) {
      last = new Set(transport.open)
      sinceMs = performance.now()
    }
    return last.size > 0 && performance.now() - sinceMs > 2_000
  })
  return last
}

// Runs before the parallel tests, because a leader election would fail it.
await t.test(
  'certificates are renewed between 5 and 10 % of their lifetime without losing a link or a node',
  { timeout: 180_000 },
  async (t) => {
    const calendar = new Calendar()
    const transport = new TrackingTransport()
    const dirs: string[] = []
    const start = async (options: PeerOptions): Promise<Peer> => {
      const dir = freshDir(t)
      const peer = await createPeerOver({ clock: calendar, transport }, { dir, ...options })
      t.teardown(() => peer.stop())
      dirs.push(dir)
      return peer
    }
    const first = await start({ name: 'm1' })
    const asWorker = await first.invite('worker')
    const second = await start({ name: 'm2', join: await first.invite('manager') })
    for (const name of ['w1', 'w2']) await start({ name, join: asWorker })
    await eventually('all are ready', async () => (await first.nodes.list()).items.every(({ state }) => state === 'ready'))
    const certificates = async (): Promise<X509Certificate[]> =>
      Promise.all(
        dirs.map(async (dir) => new X509Certificate((await new KeyStore(dir).read(undefined))?.certificate ?? new Uint8Array())),
      )
    const serials = async (): Promise<string[]> => (await certificates()).map(({ serialNumber }) => serialNumber)
    const before = await serials()
    t.equal(new Set(before).size, 4)

    const states: string[] = []
    const over = new AbortController()
    const watching = (async () => {
      for await (const change of first.watch({ kinds: ['node'], signal: over.signal }))
        if (change.type === 'set') states.push((change.object as { state?: string }).state ?? '')
    })()
    const term = (await first.clusterStatus()).term

    calendar.advanceBy(4 * dayMs)
    const links = await settled(transport)
    t.ok(links.size >= 5, `${links.size} links`)
    t.same(await serials(), before, 'none before the window begins')

    calendar.advanceBy(6 * dayMs) // past the end of the renewal window
    await eventually('every node has a new certificate', async () => {
      const now = await serials()
      return now.every((serial, at) => serial !== before[at])
    })
    for (const { validTo } of await certificates())
      t.ok(Date.parse(validTo) > calendar.wallMs() + 89 * dayMs, 'the new certificate has the full lifetime')
    await settled(transport)
    t.equal([...links].filter((link) => !transport.open.has(link)).length, 0, 'all links are still open')
    t.equal((await first.clusterStatus()).term, term, 'the same leader')
    over.abort()
    await watching
    t.same(new Set(states.filter((state) => state !== 'ready')), new Set(), 'every node stayed ready')

    // The original certificates expire now, so only renewed ones can work.
    calendar.advanceBy(83 * dayMs)
    const late = await start({ name: 'w3', join: asWorker })
    await late.kv.put('still', 'one cluster')
    t.equal((await second.nodes.list()).items.length, 5)
  },
)

t.jobs = 2

t.test(
  'a cluster that was off until all certificates expired recovers when its managers start',
  { timeout: 180_000 },
  async (t) => {
    const calendar = new Calendar()
    const names = ['m1', 'm2', 'm3']
    const dirs = new Map(names.map((name) => [name, freshDir(t)]))
    const addresses = new Map<string, string>()
    const start = async (name: string, join?: string): Promise<Peer> => {
      const listen = addresses.get(name) ?? `127.0.0.1:${await freePort()}`
      const options = { name, dir: dirs.get(name) as string, listen, ...(join !== undefined && { join }) }
      const peer = await createPeerOver({ clock: calendar }, options)
      t.teardown(() => peer.stop())
      addresses.set(name, peer.address)
      return peer
    }
    const first = await start('m1')
    const asManager = await first.invite('manager')
    const peers = [first, await start('m2', asManager), await start('m3', asManager)]
    await eventually('three voters', async () => peers.every((peer) => peer.status().quorum.voters === 3))
    const workerDir = freshDir(t)
    const asWorker = { name: 'w1', dir: workerDir, join: await first.invite('worker') }
    const worker = await createPeerOver({ clock: calendar }, asWorker)
    t.teardown(() => worker.stop())
    await first.kv.put('kept', 'through the winter')
    for (const peer of [worker, ...peers]) await peer.stop()

    calendar.jump(100 * dayMs)
    const again = await Promise.all(names.map((name) => start(name)))
    const one = again[0] as Peer
    t.equal(Buffer.from((await one.kv.get('kept'))?.value ?? '').toString(), 'through the winter')
    await one.kv.put('kept', 'and the spring')
    await eventually('every manager has stored a certificate with the full lifetime', async () => {
      const retained = await Promise.all(
        [...dirs.values()].map(async (dir) => (await new KeyStore(dir).read(undefined))?.certificate),
      )
      return retained.every(
        (der) => Date.parse(new X509Certificate(der ?? new Uint8Array()).validTo) > calendar.wallMs() + 89 * dayMs,
      )
    })
    // A worker cannot issue itself a certificate. It logs the problem, and needs a join string.
    const messages: string[] = []
    const recordLog = (about: object, message: string): number => messages.push(`${JSON.stringify(about)} ${message}`)
    const logger = { debug: recordLog, info: recordLog, warn: recordLog, error: recordLog }
    const over = new AbortController()
    const old = { name: 'w1', dir: workerDir, logger, signal: over.signal }
    const trying = createPeerOver({ clock: calendar }, old).then((peer) => peer.stop(), String)
    const isReported = (message: string): boolean =>
      /\(expired\).*a worker joins again on its directory with a join string/.test(message)
    await eventually('the worker logs why it is refused', async () => messages.some(isReported))
    over.abort()
    await trying
    const options = { name: 'w2', dir: freshDir(t), join: await one.invite('worker') }
    const newcomer = await createPeerOver({ clock: calendar }, options)
    t.teardown(() => newcomer.stop())
    t.equal(newcomer.role, 'worker', 'a new worker can join')
  },
)

t.test(
  'no node adopts an unusable certificate while the leader’s clock is three days ahead, and work resumes once it is fixed',
  { timeout: 180_000 },
  async (t) => {
    const [leaderClock, otherClock] = [new Calendar(), new Calendar()]
    const first = await createPeerOver({ clock: leaderClock }, { name: 'm1' })
    t.teardown(() => first.stop())
    const join = await first.invite('worker')
    const dir = freshDir(t)
    const messages: string[] = []
    const recordLog = (about: object, message: string): number => messages.push(`${JSON.stringify(about)} ${message}`)
    const logger = { debug: recordLog, info: recordLog, warn: recordLog, error: recordLog }
    const worker = await createPeerOver({ clock: otherClock }, { name: 'w1', dir, join, logger })
    t.teardown(() => worker.stop())
    const certificate = async (): Promise<Uint8Array | undefined> => (await new KeyStore(dir).read(undefined))?.certificate
    const before = await certificate()

    leaderClock.advanceBy(3 * dayMs)
    const day = (clock: Calendar): string => new Date(clock.wallMs()).toISOString().slice(0, 10)
    const clockSkewMessage = new RegExp(
      `a manager whose clock says ${day(leaderClock)}.*this machine’s clock says ${day(otherClock)}`,
    )
    const joining = createPeerOver({ clock: otherClock }, { name: 'w2', dir: freshDir(t), join })
    await t.rejects(joining, { code: 'ERR_SKEIN_BAD_CERTIFICATE', message: clockSkewMessage })

    await first.nodes.promote('w1')
    await eventually('the node logs why its promotion is stuck', async () => messages.some((line) => clockSkewMessage.test(line)))
    t.same(await certificate(), before, 'the node keeps its old certificate')
    t.equal(worker.role, 'worker')

    leaderClock.advanceBy(-3 * dayMs)
    await eventually('the promotion completes', async () => worker.role === 'manager')
    await worker.kv.put('still', 'one cluster')
    const newcomer = await createPeerOver({ clock: otherClock }, { name: 'w3', dir: freshDir(t), join })
    t.teardown(() => newcomer.stop())
    t.equal(newcomer.role, 'worker')
  },
)
