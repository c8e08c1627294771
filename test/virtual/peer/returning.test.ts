/**
 * Tests peers that restart from their data directory: after the cluster's root CA was rotated, with a new, old or foreign join
 * string, with missing or mismatched files, and after a drain. The peers are real, and run in virtual time.
 */
import { copyFileSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { Peer, PeerOptions } from '../../../lib/index.js'
import { clock, connect, createPeer, eventually, freePorts, freshDir, startPeer } from '../support.js'

/** The URL that the CLI reads from the directory. */
function controlUrl(dir: string): string {
  return (JSON.parse(readFileSync(join(dir, 'control.json'), 'utf8')) as { readonly url: string }).url
}

async function nodesSeenIn(dir: string): Promise<number> {
  const client = await connect(controlUrl(dir))
  try {
    return (await client.nodes.list()).items.length
  } finally {
    await client[Symbol.asyncDispose]()
  }
}

async function rotateRoot(peer: Peer): Promise<void> {
  await peer.ca.rotate()
  await eventually('the rotation is over', async () => {
    const { roots, waitingFor } = await peer.ca.show()
    return waitingFor.length === 0 && roots.filter(({ state }) => state === 'trusted').length === 1
  })
}

t.test('after a root CA rotation, clients can still connect through the data directory of a manager or a worker', async (t) => {
  const [managersDir, workersDir] = [freshDir(t), freshDir(t)]
  const manager = await startPeer(t, { dir: managersDir, name: 'm' })
  await startPeer(t, { dir: workersDir, name: 'w', join: await manager.invite('worker') })
  t.equal(await nodesSeenIn(managersDir), 2)
  const before = controlUrl(managersDir)
  const rejection = { code: 'ERR_SKEIN_BAD_CERTIFICATE', message: /another one in its directory within seconds/ }
  await using operator = await connect(before)
  t.equal(
    (await operator.ca.rotate()).roots.length,
    2,
    'the operator gets the response although the rotation invalidates its certificate',
  )
  await t.rejects(operator.nodes.list(), rejection)
  await t.rejects(connect(before), {
    code: 'ERR_SKEIN_BAD_CERTIFICATE',
    message: /another one in its directory within seconds/,
  })
  const rotatedMs = clock.now()
  await eventually('commands work before the old root is retired', async () => (await nodesSeenIn(managersDir)) === 2)
  t.ok(clock.now() - rotatedMs < 10_000)
  await eventually('the rotation is over', async () => (await manager.ca.show()).roots[1]?.state === 'retired')
  for (const dir of [managersDir, workersDir]) await eventually('two nodes', async () => (await nodesSeenIn(dir)) === 2)
})

t.test(
  'a worker that was away while the root was rotated comes back with the new join string, with the old one, and with none',
  async (t) => {
    const dir = freshDir(t)
    const manager = await startPeer(t, { dir: freshDir(t), name: 'm' })
    const before = await manager.invite('worker')
    const worker = await startPeer(t, { dir, name: 'w', join: before })
    const { id } = worker
    await worker.stop()
    await rotateRoot(manager)
    for (const string of [await manager.invite('worker'), before, undefined]) {
      const back = await startPeer(t, { dir, ...(string !== undefined && { join: string }) })
      t.equal(back.id, id)
      await back.stop()
    }
    const other = await startPeer(t, { name: 'other' })
    await t.rejects(startPeer(t, { dir, join: await other.invite('worker') }), {
      code: 'ERR_SKEIN_OTHER_CLUSTER',
      message: /another directory/,
    })
  },
)

t.test(
  'a worker that was away for more rotations than the cluster remembers ends and says what helps, also with a new join string',
  async (t) => {
    const manager = await startPeer(t, { name: 'm' })
    const dir = freshDir(t)
    const worker = await startPeer(t, { dir, name: 'w', join: await manager.invite('worker') })
    await worker.stop()
    for (let round = 0; round < 5; round++) await rotateRoot(manager)
    const rejection = {
      code: 'ERR_SKEIN_BAD_CERTIFICATE',
      detail: { reason: 'unknown-root' },
      message: /with an empty directory/,
    }
    await t.rejects(startPeer(t, { dir }), rejection)
    const join = await manager.invite('worker')
    await t.rejects(startPeer(t, { dir, join }), rejection)
    await startPeer(t, { dir: freshDir(t), join })
  },
)

t.test(
  'managers that all have other addresses now find each other by their join string, also by one whose token was revoked',
  async (t) => {
    const founder = { dir: freshDir(t) }
    const first = await startPeer(t, founder)
    const join = await first.invite('manager')
    const newcomers = [{ dir: freshDir(t) }, { dir: freshDir(t) }]
    const peers = [first, ...(await Promise.all(newcomers.map((each) => startPeer(t, { ...each, join }))))]
    await eventually('three voters', async () => first.status().quorum.voters === 3)
    await first.tokens.rotate('manager')
    await Promise.all(peers.map((peer) => peer.stop()))

    const now = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    const old = `${join.split('@')[0]}@${[first.address, ...now.slice(0, 2)].join()}`
    const start = (each: PeerOptions, at: number): Promise<Peer> =>
      startPeer(t, { ...each, join: old, listen: now[at] as string })
    const back = await Promise.all([founder, ...newcomers].map(start))
    await eventually('their records say where they are', async () => {
      const { items } = await (back[0] as Peer).nodes.list()
      return (
        items
          .map(({ address }) => address)
          .sort()
          .join() === [...now].sort().join()
      )
    })
  },
)

t.test('a node may change its name and role until it has joined, and keeps its last name by default', async (t) => {
  const manager = await startPeer(t, { name: 'm' })
  const [managers, workers] = [await manager.invite('manager'), await manager.invite('worker')]
  const dir = freshDir(t)
  const rejection = { code: 'ERR_SKEIN_ALREADY_EXISTS', detail: { kind: 'node', name: 'm' } }
  await t.rejects(createPeer({ dir, name: 'm', join: managers }), rejection)
  await t.rejects(createPeer({ dir, join: managers }), rejection)
  const worker = await startPeer(t, { dir, name: 'w', join: workers, listen: 'none' })
  t.match(worker, { name: 'w', role: 'worker' })
  const { items } = await manager.nodes.list()
  t.same(items.map(({ name }) => name).sort(), ['m', 'w'])
})

t.test('a directory without its identity refuses to start and keeps its keys', async (t) => {
  for (const role of ['manager', 'worker'] as const) {
    const dir = freshDir(t)
    const founder = await startPeer(t, { name: 'm', dir: role === 'manager' ? dir : freshDir(t) })
    await founder.kv.put('a', '1')
    const peer = role === 'manager' ? founder : await startPeer(t, { name: 'w', dir, join: await founder.invite('worker') })
    const { id } = peer
    await peer.stop()
    const [identity, retained] = [join(dir, 'identity.json'), join(dir, 'kept')]
    const keys = readFileSync(join(dir, 'keys.json'))
    renameSync(identity, retained)
    await t.rejects(startPeer(t, { dir }), { code: 'ERR_SKEIN_CORRUPT', message: /identity\.json/ }, role)
    t.ok(readFileSync(join(dir, 'keys.json')).equals(keys), 'not a byte is changed')
    rmSync(identity, { force: true })
    renameSync(retained, identity)
    const back = await startPeer(t, { dir })
    t.equal(back.id, id)
    t.equal(Buffer.from((await back.kv.get('a'))?.value ?? []).toString(), '1')
  }
})

t.test('a directory with the keys of another node refuses to start', async (t) => {
  const manager = await startPeer(t, { name: 'm' })
  const join = await manager.invite('worker')
  const [dir, othersDir] = [freshDir(t), freshDir(t)]
  const workers = await Promise.all([dir, othersDir].map((each) => startPeer(t, { dir: each, join })))
  await Promise.all(workers.map((worker) => worker.stop()))
  copyFileSync(`${othersDir}/keys.json`, `${dir}/keys.json`)
  const [one, other] = workers.map(({ id }) => id)
  const message = new RegExp(`identity.json is of node ${one}, and keys.json of node ${other}`)
  for (const options of [{ dir }, { dir, join }]) await t.rejects(startPeer(t, options), { code: 'ERR_SKEIN_CORRUPT', message })
  const back = await startPeer(t, { dir: othersDir })
  t.equal(back.id, other)
})

t.test('a node that was drained for its stop takes tasks again; one that an operator drained does not', async (t) => {
  const manager = await startPeer(t, { name: 'm' })
  const dir = freshDir(t)
  const join = await manager.invite('worker')
  const availability = async (): Promise<string> => (await manager.nodes.get('w')).availability
  await (await startPeer(t, { dir, name: 'w', join })).stop({ drain: true })
  t.equal(await availability(), 'drain')
  const back = await startPeer(t, { dir })
  t.equal(await availability(), 'active')
  await back.stop({ drain: true })
  await manager.nodes.label('w', { seen: 'yes' })
  const again = await startPeer(t, { dir })
  t.equal(await availability(), 'active', 'a label change does not make the drain permanent')
  await again.stop({ drain: true })
  await manager.nodes.drain('w')
  await startPeer(t, { dir })
  t.equal(await availability(), 'drain', 'an operator drained it meanwhile')
})

t.test('a manager drained for its stop takes tasks again, even if it was demoted meanwhile', async (t) => {
  const first = await startPeer(t, { name: 'm1', managers: 1 })
  const dir = freshDir(t)
  const availability = async (): Promise<string> => (await first.nodes.get('m2')).availability
  const second = await startPeer(t, { dir, name: 'm2', managers: 1, join: await first.invite('manager') })
  await second.stop({ drain: true })
  await first.nodes.drain('m2')
  const back = await startPeer(t, { dir })
  t.equal(await availability(), 'drain', 'an operator drained it meanwhile')
  await first.nodes.activate('m2')
  await back.stop({ drain: true })
  await first.nodes.demote('m2')
  await eventually('it is a worker', async () => (await first.nodes.get('m2')).role === 'worker')
  const worker = await startPeer(t, { dir })
  t.equal(worker.role, 'worker')
  t.equal(await availability(), 'active')
})
