/**
 * Tests the warnings about setups and calls that would otherwise go wrong unnoticed: state that is only in memory, jobs that are
 * not added, and credentials that survive a revocation. The peers run in virtual time, which `pass(ms)` advances.
 */
import t, { type Test } from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { createQueue } from '../../../lib/features/queues/index.js'
import type { Peer, PeerOptions } from '../../../lib/index.js'
import { jobsMax } from '../../../lib/model/apps/queue.js'
import { inMemoryLabel } from '../../../lib/model/nodes/in-memory.js'
import { fakeDeps, run } from '../../support/cli/fake-deps.js'
import { clock, connect, eventually, freePorts, freshDir, newToken, pass, startPeer } from '../support.js'

async function startRecordingWarnings(t: Test, options: PeerOptions = {}) {
  const lines: string[] = []
  const peer = await startPeer(t, { ...options, logger: { ...silentLogger, warn: (_, line) => void lines.push(line) } })
  return { peer, lines }
}

/** Whether the cluster raises the alert that its state exists only in memory. */
async function isInMemory(peer: Peer): Promise<boolean> {
  await peer.problems()
  await pass(11_000)
  return (await peer.problems()).items.some(({ id }) => id === 'memory')
}

t.test('in production, a lone bootstrap needs a directory and no undefined join, and warns once', async (t) => {
  // Starts a peer, and returns its warnings and whether that alert is listed.
  const outcomeOf = async (options: PeerOptions) => {
    const { peer, lines } = await startRecordingWarnings(t, options)
    const isListed = await isInMemory(peer)
    await peer.stop()
    return [lines.join(), isListed]
  }
  t.intercept(process, 'env', { value: { ...process.env, NODE_ENV: 'test' } })
  t.same(await outcomeOf({ join: undefined }), ['', false])
  process.env.NODE_ENV = 'production'
  const refusal = (option: string) => ({ code: 'ERR_SKEIN_INVALID_OPTION', detail: { option } })
  await t.rejects(outcomeOf({}), refusal('dir'))
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  await t.rejects(outcomeOf({ join: `skein://${newToken()}@${listen}`, listen, expect: 1 }), refusal('dir'))
  // This label declares that running in memory is intended.
  t.same(await outcomeOf({ labels: { [inMemoryLabel]: 'true' } }), ['', false])
  const dir = freshDir(t)
  await t.rejects(outcomeOf({ dir, join: undefined }), refusal('join'))
  t.match(await outcomeOf({ dir }), [/join is not set.*a join string$/, false])
  t.same(await outcomeOf({ dir, join: undefined }), ['', false])
})

for (const hasDir of [false, true])
  t.test(`a handover to a manager ${hasDir ? 'with a directory is quiet' : 'without a directory warns'}`, async (t) => {
    const at = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
    const join = `skein://${newToken()}@${at.join()}`
    const old = await startPeer(t, { join, listen: at[0], dir: freshDir(t), expect: 1 })
    const { peer, lines } = await startRecordingWarnings(t, { join, listen: at[1], dir: hasDir ? freshDir(t) : undefined })
    t.equal(await isInMemory(peer), false)
    await old.stop()
    t.equal(lines.filter((line) => line.includes('a crash loses all later writes')).length, hasDir ? 0 : 1)
    t.equal(await isInMemory(peer), !hasDir)
  })

t.test('an add under the id of a dead or cancelled job warns once, and a duplicate does not', async (t) => {
  const { peer, lines } = await startRecordingWarnings(t)
  const queue = createQueue(peer, 'mail', { attemptsMax: 1 })
  t.equal('existingState' in (await queue.add(1, { id: 'a' })), false)
  t.match(await queue.add(1, { id: 'a' }), { isNew: false, existingState: 'waiting' })
  t.same(lines, [])
  await queue.cancel('a')
  await queue.add(1, { id: 'b' })
  const worker = queue.work(() => Promise.reject(new Error('no')), { onFailed() {} })
  await eventually('dead', async () => (await queue.get('b'))?.state === 'dead')
  await worker.stop()
  lines.length = 0
  const added = await queue.addMany(['a', 'b', 'b'].map((id) => ({ id, data: 1 })))
  t.same(
    added.map(({ existingState }) => existingState),
    ['cancelled', 'dead', 'dead'],
  )
  t.match(await queue.add(1, { id: 'b', replace: true }), { isNew: true })
  t.equal(lines.length, 2)
  t.match(lines, [/job a .*cancelled job.*replace: true/, /job b .*dead job.*replace: true/])
})

t.test('dead jobs have no limit of their own, and become critical at a quarter of the storage', async (t) => {
  const peer = await startPeer(t, {})
  await peer.namespaces.create({ name: 'team', quota: { queueJobs: 8 } })
  const queue = createQueue(peer.namespace('team'), 'mail', { attemptsMax: 1 })
  queue.work(() => Promise.reject(new Error('no')), { onFailed() {} })
  for (const severity of ['warning', 'critical']) {
    await t.rejects((await queue.add(1)).result())
    await pass(5_000)
    t.match((await peer.problems()).items, [{ title: /dead job/, severity }])
  }
  t.equal((await queue.status()).keepDead, jobsMax)
})

t.test('a revocation names the keys that survive it, and a rotation names ca rotate', async (t) => {
  const { peer, lines } = await startRecordingWarnings(t, { listen: '127.0.0.1:0' })
  const createWith = async (key: string, name: string, role: 'admin' | 'viewer') => {
    await using client = await connect(key)
    return (await client.access.create({ name, role })).key
  }
  const skein = async (line: string) => {
    const deps = fakeDeps({ env: { SKEIN_CONNECT: await peer.invite('manager') }, clock, connect })
    return [await run(deps, line), deps.err()]
  }
  const ann = await peer.access.create({ name: 'ann', role: 'admin' })
  await createWith(await createWith(ann.key, 'spare', 'admin'), 'board', 'viewer')
  t.match(await skein('access revoke ann'), [0, /^warning: the access keys that ann has created still work: spare, board; /])
  await peer.access.create({ name: 'ann', role: 'admin' })
  t.same(await skein('access revoke ann'), [0, ''], 'a new key with the same name has created no keys')
  await peer.access.revoke('spare')
  t.match(lines, [/still work: board;/])
  t.same(await skein('token rotate worker'), [0, ''])
  t.match(await skein('token rotate manager'), [0, /^warning: .*skein ca rotate/])
})
