/**
 * Tests what an app can still do when its peer or client stops: the work of `onStop`, a lock holder's last write, and a cron run.
 * `pass(ms)` advances virtual time.
 */
import { once } from 'node:events'
import t, { type Test } from 'tap'
import type { Client, Peer, PeerOptions } from '../../../lib/index.js'
import { clock, connect, eventually, freePorts, freshDir, newToken, pass, startCluster, startPeer } from '../support.js'

function recordingLogger() {
  const [warnings, ignore] = [[] as string[], () => undefined]
  const warn = (fields: object, message: string) => void warnings.push(`${message} ${JSON.stringify(fields)}`)
  return { warnings, logger: { debug: ignore, info: ignore, warn, error: warn } }
}

async function startThree(t: Test, more: PeerOptions = {}) {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const join = `skein://${newToken()}@${addresses.join()}`
  const options = addresses.map((listen) => ({ join, listen, dir: freshDir(t), expect: 3, ...more }))
  const start = () => Promise.all(options.map((each) => startPeer(t, each)))
  const peers = await start()
  await pass(2_000)
  return { join, start, peers: peers.toSorted((a, b) => Number(b.leading) - Number(a.leading)) }
}

/** Each registers work that writes `saved` well after the idle managers could have exited. */
const savers: Record<string, (app: Peer | Client) => unknown> = {
  onStop: (app) => app.onStop(() => pass(8_000).then(() => app.kv.put('saved', 'yes'))),
  'a lock holder': (app) =>
    void app.locks.with('room', async ({ signal }) => {
      await once(signal, 'abort')
      await pass(2_000)
      await app.kv.put('saved', 'yes')
    }),
  'a singleton': (app) =>
    app.singleton('poller', async ({ signal }) => {
      await once(signal, 'abort')
      await pass(2_000)
      await app.kv.put('saved', 'yes')
    }),
}

for (const [name, register] of Object.entries(savers))
  for (const place of ['the leader', 'a follower', 'a client'])
    t.test(`when everything stops together, ${name} on ${place} can still write`, async (t) => {
      const { join, peers, start } = await startThree(t)
      const app = place === 'a client' ? await connect(join) : peers[Number(place === 'a follower')]!
      register(app)
      await pass(1_000)
      // The signal reaches the busy process last.
      await Promise.all([
        ...peers.filter((each) => each !== app).map((each) => each.stop()),
        pass(name === 'a singleton' ? 200 : 2_000).then(() => app.stop()),
      ])
      const [again] = await start()
      t.equal(await again!.kv.getText('saved'), 'yes')
    })

t.test('managers do not wait for last work whose process is not stopping, or has finished it', async (t) => {
  const { peers } = await startThree(t)
  for (const peer of peers) peer.onStop(() => peer.kv.put(peer.name, '').catch(() => undefined))
  await pass(1_000)
  const beganMs = clock.now()
  await Promise.all(peers.slice(0, 2).map((each) => each.stop()))
  t.ok(clock.now() - beganMs < 5_000, `${clock.now() - beganMs} ms`)
})

t.test('last work runs first: locks and singletons of all namespaces are still held', async (t) => {
  const peer = await startPeer(t, {})
  await peer.namespaces.create({ name: 'shop' })
  const signals = [(await peer.locks.acquire('a')).signal]
  for (const api of [peer, peer.namespace('shop')]) api.singleton('poller', ({ signal }) => signals.push(signal))
  await eventually('both singletons run', async () => signals.length === 3)
  const seen: unknown[] = []
  peer.onStop(async () => {
    await pass(6_000)
    await peer.locks.with('b', () => seen.push(peer.ready(), ...signals.map(({ aborted }) => aborted)))
  })
  peer.onStop(() => seen.push('withdrawn'))[Symbol.dispose]()
  await Promise.all([peer.stop(), peer.stop()])
  t.strictSame(seen, [false, false, false, false])
  t.throws(() => peer.onStop(() => undefined), { code: 'ERR_SKEIN_STOPPED' })
})

t.test('last work gets its time although the quorum is gone, because it may write elsewhere', async (t) => {
  const { peers } = await startThree(t)
  const [last, steps] = [peers[2]!, [] as string[]]
  last.onStop(({ signal }) => pass(8_000).then(() => steps.push(`aborted: ${signal.aborted}`)))
  for (const peer of peers) await peer.stop()
  t.strictSame(steps, ['aborted: false'])
})

const mistakes: Record<string, { work(app: Peer | Client): unknown; logs: RegExp; tookMs: number }> = {
  throws: { work: () => assertNever(), logs: /onStop: the work failed.*broken/, tookMs: 1_000 },
  hangs: { work: () => new Promise(() => undefined), logs: /onStop: the work has not ended within 7000 ms/, tookMs: 7_000 },
  'awaits the stop': { work: async (app) => void (await app.stop()), logs: /awaits the stop that runs it/, tookMs: 1_000 },
}

function assertNever(): never {
  throw new Error('broken')
}

for (const [name, { work, logs, tookMs }] of Object.entries(mistakes))
  for (const kind of ['peer', 'client'])
    t.test(`last work of a ${kind} that ${name} is logged, and other work still runs`, async (t) => {
      const [{ logger, warnings }, done] = [recordingLogger(), [] as string[]]
      const peer = await startPeer(t, { logger })
      const app = kind === 'peer' ? peer : await connect(await peer.invite('manager'), { logger })
      app.onStop(() => work(app))
      app.onStop(() => pass(1_000).then(() => done.push('other')))
      const beganMs = clock.now()
      await app.stop({ timeoutMs: 7_000 })
      t.strictSame(done, ['other'])
      t.match(warnings.join('\n'), logs)
      t.equal(Math.floor((clock.now() - beganMs) / 1_000) * 1_000, tookMs)
    })

for (const [options, outcome] of [
  [{ timeoutMs: 10_000 }, 'finished'],
  [{ timeoutMs: 1_000 }, 'aborted'],
  [undefined, 'aborted'],
] as const)
  t.test(`a cron run of 5 s is ${outcome} after stop(${JSON.stringify(options) ?? ''})`, async (t) => {
    const [peer, steps] = [await startPeer(t, {}), [] as string[]]
    const offer = (version: string) =>
      peer.cron('report', '0 3 1 1 *', async ({ signal }) => {
        steps.push(`${version} starts`)
        await Promise.race([pass(5_000), once(signal, 'abort')])
        steps.push(signal.aborted ? 'aborted' : 'finished')
      })
    const registration = offer('old')
    await peer.duties.run('report')
    await eventually('it runs', async () => steps.length === 1)
    const stopped = options ? registration.stop(options) : registration.stop()
    offer('new') // as reloaded code does
    await stopped
    t.strictSame(steps, ['old starts', outcome])
    await peer.duties.run('report')
    await eventually('the new code runs', async () => steps.includes('new starts'))
    t.equal((await peer.duties.list()).items[0]?.runs[1]?.outcome, outcome === 'finished' ? 'ok' : 'lost')
  })

t.test('a singleton is aborted at once despite timeoutMs, with a warning', async (t) => {
  const [{ logger, warnings }, signals] = [recordingLogger(), [] as AbortSignal[]]
  const peer = await startPeer(t, { logger })
  const registration = peer.singleton('poller', ({ signal }) => signals.push(signal))
  await eventually('it runs', async () => signals.length === 1)
  void Reflect.apply(registration.stop, registration, [{ timeoutMs: 10_000 }])
  t.ok(signals[0]?.aborted)
  t.match(warnings.join(), /only a cron job has this option/)
})

t.test('last work that hangs does not cost a lock holder its last write', async (t) => {
  const { peers, start } = await startThree(t)
  savers['a lock holder']!(peers[1]!)
  peers[1]!.onStop(() => new Promise(() => undefined))
  await pass(1_000)
  await Promise.all(peers.map((each) => each.stop({ timeoutMs: 20_000 })))
  t.equal(await (await start())[0]!.kv.getText('saved'), 'yes')
})

t.test("a client's last work can use a namespace for the first time", async (t) => {
  const peer = await startPeer(t, {})
  await peer.namespaces.create({ name: 'shop' })
  const client = await connect(await peer.invite('manager'))
  client.onStop(() => client.namespace('shop').locks.with('a', () => client.kv.put('saved', 'yes')))
  await client.stop()
  t.equal(await peer.kv.getText('saved'), 'yes')
})

t.test('a stopping process takes over no singleton', async (t) => {
  const [{ peers }, starts] = [await startThree(t), [] as number[]]
  const registrations = []
  for (const [at, peer] of peers.entries()) {
    registrations.push(peer.singleton('poller', () => starts.push(at)))
    await pass(1_000)
  }
  peers[1]!.onStop(() => pass(10_000))
  const stopped = peers[1]!.stop()
  await pass(1_000)
  await registrations[0]!.stop()
  await stopped
  t.strictSame(starts, [0, 2])
})

t.test("the time of a cron job's stop replaces the default of its peer's stop", async (t) => {
  const [peer, steps] = [await startPeer(t, {}), [] as string[]]
  const registration = peer.cron('report', '0 3 1 1 *', async ({ signal }) => {
    steps.push('starts')
    await pass(10_000)
    steps.push(signal.aborted ? 'aborted' : 'finished')
  })
  peer.onStop(() => registration.stop({ timeoutMs: 20_000 }))
  await peer.duties.run('report')
  await eventually('it runs', async () => steps.length === 1)
  await peer.stop()
  t.strictSame(steps, ['starts', 'finished'])
})

t.test('a stopping manager keeps its quorum for a lock holder that needs 20 s after the abort', async (t) => {
  const { managers, workers } = await startCluster(t, { managers: 1, workers: 1 })
  const peers = [...managers, ...workers].map(({ peer }) => peer)
  const { locks, kv } = peers[1]!
  const lock = await locks.acquire('invoice')
  const stopped = Promise.all(peers.map((peer) => peer.stop()))
  await pass(20_000)
  await t.resolves(kv.put('invoice', 'paid'))
  await lock.release()
  await stopped
})

t.test('a holder that vanishes during its stop holds a manager up for seconds, and not until its lease expires', async (t) => {
  const { managers, workers } = await startCluster(t, { managers: 1, workers: 1 })
  const [manager, holder] = [managers[0]!, workers[0]!]
  await holder.peer.locks.acquire('ledger', { leaseMs: 60_000 })
  void holder.peer.stop()
  await pass(1_000)
  holder.faults.set(manager.peer.id, 'silent')
  const beganMs = clock.now()
  await manager.peer.stop()
  t.ok(clock.now() - beganMs < 15_000, `${clock.now() - beganMs} ms`)
})
