/** Tests a reload on the same directory and last work, with real directories, sockets and threads. */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, symlinkSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import t from 'tap'
import { connect, createPeer, makeFoundingToken, type PeerOptions } from '../../../lib/index.js'
import { freshDir } from '../../support/cluster.js'
import { freePorts } from '../../support/ports.js'

const ignore = () => undefined
const silent = { debug: ignore, info: ignore, warn: ignore, error: ignore }

for (const thread of [false, true]) {
  t.test(`a new peer waits for one that is stopping, but not for a live one, with thread: ${thread}`, async (t) => {
    const [dir, waiting] = [freshDir(t), Promise.withResolvers<string>()]
    const old = await createPeer({ dir, thread, logger: silent })
    t.teardown(() => old.stop())
    await t.rejects(createPeer({ dir, thread }), { code: 'ERR_SKEIN_DIR_IN_USE', message: /held by another running process/ })
    old.onStop(() => waiting.promise.then(() => old.kv.put('saved', 'yes')))
    void old.stop()
    const peer = await createPeer({ dir, thread, logger: { ...silent, warn: (_, text) => waiting.resolve(text) } })
    t.teardown(() => peer.stop())
    t.match(await waiting.promise, /waiting up to 40 s for the peer that is stopping/)
    t.equal(await peer.kv.getText('saved'), 'yes')
    await peer.stop()
    t.notOk(existsSync(join(dir, 'stopping')))
  })
}

const storageModule = new URL('../../../lib/base/storage/level-storage.js', import.meta.url)

/** Returns the code of the refusal. */
function openInAnotherProcess(dir: string): string {
  const program = `import('${storageModule}').then((it) => it.LevelStorage.open(process.argv[1])).catch((error) => console.log(error.code))`
  return spawnSync(process.execPath, ['-e', program, dir], { encoding: 'utf8' }).stdout.trim()
}

// A process loses its lock on a file when it closes any descriptor of that file, as a refused attempt of its own would.
const tryPeers = (...all: PeerOptions[]) => Promise.allSettled(all.map((each) => createPeer(each)))
const lockCases: Record<string, (dir: string) => ReturnType<typeof tryPeers>> = {
  'a later peer': async (dir) => [...(await tryPeers({ dir })), ...(await tryPeers({ dir }))],
  'a simultaneous peer': (dir) => tryPeers({ dir }, { dir }),
  'a peer in a thread': async (dir) => [...(await tryPeers({ dir })), ...(await tryPeers({ dir, thread: true }))],
  'a peer on a link to the directory': async (dir) => {
    const first = await tryPeers({ dir })
    symlinkSync(dir, join(dir, 'link'), 'junction')
    return [...first, ...(await tryPeers({ dir: join(dir, 'link') }))]
  },
}

for (const [name, start] of Object.entries(lockCases))
  t.test(`a directory stays locked against other processes after ${name} is refused`, async (t) => {
    const dir = freshDir(t)
    const results = await start(dir)
    const refusals = results.flatMap((each) => (each.status === 'rejected' ? each.reason.code : []))
    const outside = openInAnotherProcess(join(dir, 'db'))
    for (const each of results) if (each.status === 'fulfilled') await each.value.stop()
    t.strictSame([...refusals, outside], ['ERR_SKEIN_DIR_IN_USE', 'ERR_SKEIN_DIR_IN_USE'])
  })

t.test('a directory stays locked after two threads have opened it at the same instant', async (t) => {
  const [dir, waiting] = [freshDir(t), new Int32Array(new SharedArrayBuffer(4))]
  const program = `const { parentPort, workerData: { dir, waiting } } = require('node:worker_threads')
    import('${storageModule}').then(async ({ LevelStorage }) => {
      parentPort.on('message', () => {})
      for (Atomics.add(waiting, 0, 1); Atomics.load(waiting, 0) < 2; );
      parentPort.postMessage(await LevelStorage.open(dir).then((it) => (globalThis.held = it, 'open'), (error) => error.code))
    })`
  const threads = [1, 2].map(() => new Worker(program, { eval: true, workerData: { dir, waiting } }))
  const results = await Promise.all(threads.map((thread) => once(thread, 'message')))
  const outside = openInAnotherProcess(dir)
  for (const thread of threads) await thread.terminate()
  t.strictSame([...results.flat().sort(), outside], ['ERR_SKEIN_DIR_IN_USE', 'open', 'ERR_SKEIN_DIR_IN_USE'])
})

t.test('a reader of the lock file, such as a file watcher, does not count as its holder', async (t) => {
  const dir = freshDir(t)
  await (await createPeer({ dir })).stop()
  const reader = await open(join(dir, 'db', 'LOCK'))
  await t.resolves(createPeer({ dir }).then((peer) => peer.stop()))
  await reader.close()
})

t.test('the marker of a peer that was killed during its stop delays no later refusal', async (t) => {
  const dir = freshDir(t)
  writeFileSync(join(dir, 'stopping'), '')
  const peer = await createPeer({ dir })
  t.teardown(() => peer.stop())
  await t.rejects(createPeer({ dir }), /held by another running process/)
})

t.test('the signal ends the wait for a predecessor', async (t) => {
  const [dir, done, impatient] = [freshDir(t), Promise.withResolvers<void>(), new AbortController()]
  const old = await createPeer({ dir })
  old.onStop(() => done.promise)
  const stopped = old.stop()
  await t.rejects(createPeer({ dir, signal: impatient.signal, logger: { ...silent, warn: () => impatient.abort() } }))
  done.resolve()
  await stopped
})

t.test('peers and a client with threads all stop together, and their last work is stored', async (t) => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const url = `skein://${makeFoundingToken()}@${addresses.join()}`
  const options = addresses.map((listen) => ({ join: url, listen, dir: freshDir(t), expect: 3, logger: silent }))
  const start = async (thread: boolean) => {
    const peers = await Promise.all(options.map((each) => createPeer({ ...each, thread })))
    t.teardown(() => Promise.all(peers.map((each) => each.stop())))
    return peers
  }
  const [peers, client] = [await start(true), await connect(url, { thread: true })]
  for (const [name, app] of Object.entries({ peer: peers[0]!, client })) {
    app.onStop(() => sleep(1_000).then(() => app.kv.put(name, 'saved')))
    await app.locks.with('warm-up', ignore)
  }
  await Promise.all([...peers, client].map((each) => each.stop()))
  const [again] = await start(false)
  t.strictSame([await again!.kv.getText('peer'), await again!.kv.getText('client')], ['saved', 'saved'])
})
