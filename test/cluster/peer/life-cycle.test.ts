/** Tests a reload on the same directory and last work, with real directories, sockets and threads. */
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { deferred } from '../../../lib/base/async/deferred.js'
import { connect, createPeer, makeFoundingToken } from '../../../lib/index.js'
import { freePorts } from '../../support/ports.js'
import { freshDir } from '../support.js'

const ignore = () => undefined
const silent = { debug: ignore, info: ignore, warn: ignore, error: ignore }

for (const thread of [false, true]) {
  t.test(`a new peer waits for one that is stopping, but not for a live one, with thread: ${thread}`, async (t) => {
    const [dir, waiting] = [freshDir(t), deferred<string>()]
    const old = await createPeer({ dir, thread, logger: silent })
    t.teardown(() => old.stop())
    await t.rejects(createPeer({ dir, thread }), { code: 'ERR_SKEIN_DIR_IN_USE', message: /held by another running process/ })
    // The sleep outlasts the time that an unannounced holder gets.
    old.onStop(() => waiting.promise.then(() => sleep(700)).then(() => old.kv.put('saved', 'yes')))
    void old.stop()
    const peer = await createPeer({ dir, thread, logger: { ...silent, warn: (_, text) => waiting.resolve(text) } })
    t.teardown(() => peer.stop())
    t.match(await waiting.promise, /waiting up to 40 s for the peer that is stopping/)
    t.equal(await peer.kv.getText('saved'), 'yes')
    await peer.stop()
    t.notOk(existsSync(join(dir, 'stopping')))
  })
}

t.test('the marker of a peer that was killed during its stop delays no later refusal', async (t) => {
  const dir = freshDir(t)
  writeFileSync(join(dir, 'stopping'), '')
  const peer = await createPeer({ dir })
  t.teardown(() => peer.stop())
  await t.rejects(createPeer({ dir }), /held by another running process/)
})

t.test('the signal ends the wait for a predecessor', async (t) => {
  const [dir, done, impatient] = [freshDir(t), deferred(), new AbortController()]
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
