/**
 * Tests uploading, replicating, repairing and backing up blobs: image layers or uploaded files that the cluster stores under
 * their digest. A holder is a node with an encrypted copy. Only a node whose task needs the blob gets the key to read it.
 * `SERVICE_ID.1.1` is the id of a service's first task.
 */
import '../../support/short-watch.js'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import {
  connect,
  inlineDriver,
  type PeerOptions,
  type RuntimeDriver,
  restoreBackup,
  type ServiceSpec,
  writeBackup,
} from '../../../lib/index.js'
import type { TaskBlobs } from '../../../lib/runtime/drivers/task-blobs.js'
import { eventually, freshDir, startPeer, type Teardown } from '../../support/cluster.js'

t.setTimeout(240_000)
t.jobs = 3

const { signal } = new AbortController()
const digestOf = (bytes: Uint8Array): string => `sha256:${createHash('sha256').update(bytes).digest('hex')}`

/**
 * Starts a peer whose driver runs idle tasks. `fetch` reads a blob as the driver would for a task, and `copies` lists the blob
 * files on the peer's disk.
 */
async function startNode(t: Teardown, name: string, options: PeerOptions = {}) {
  const { abilities: _, ...inline } = inlineDriver({
    functions: { idle: async ({ signal }) => void (await once(signal, 'abort')) },
  })
  let blobs: TaskBlobs | undefined
  const driver: RuntimeDriver = {
    ...inline,
    name: 'idle',
    attach(host) {
      blobs = host.blobs
    },
  }
  const dir = options.dir ?? freshDir(t)
  const peer = await startPeer(t, { name, dir, drivers: [driver], ...options })
  const blobStore = join(dir, 'blobs')
  const copies = () =>
    (existsSync(blobStore) ? readdirSync(blobStore) : [])
      .filter((each) => each.length === 64)
      .map((each) => join(blobStore, each))
  async function fetch(task: string, digest: string): Promise<Buffer> {
    const file = await (blobs as TaskBlobs).file(task, digest, signal)
    const bytes = readFileSync(file.path)
    await file[Symbol.asyncDispose]()
    return bytes
  }
  return { peer, dir, copies, fetch }
}

/** A service on `node` whose image is the blob with the digest `stored`. */
function serviceUsingBlob(stored: string, node: string): ServiceSpec {
  const task = { driver: 'idle', command: ['idle'], image: 'app', localImage: { name: 'app', ids: {}, stored } }
  return { name: 'app', task, placement: { constraints: [`node.name == ${node}`] } }
}

t.test(
  'a blob is uploaded once, is stored encrypted on two nodes, survives corruption and node loss, and is garbage-collected',
  async (t) => {
    const m1 = await startNode(t, 'm1')
    const invitation = await m1.peer.invite('worker')
    const w1 = await startNode(t, 'w1', { join: invitation, listen: 'none' })
    const client = await connect(await m1.peer.invite('manager'))
    t.teardown(() => client.stop())
    const bytes = Buffer.concat([Buffer.from('a telling text'), randomBytes(3_000_000)])
    const digest = digestOf(bytes)
    await t.rejects(client.services.create(serviceUsingBlob(digest, 'w2')), {
      code: 'ERR_SKEIN_NOT_FOUND',
      message: /was not sent/,
    })

    const stop = new AbortController()
    const onProgress = (doneBytes: number) => doneBytes > 500_000 && stop.abort()
    await t.rejects(client.blobs.put(bytes, { signal: stop.signal, onProgress }), { code: 'ERR_SKEIN_ABORTED' })
    t.strictSame(await client.blobs.missing([digest]), [digest])
    t.ok((await client.blobs.put(bytes)).sentBytes < bytes.length - 500_000, 'the repeat goes on where the first try stopped')
    t.strictSame([m1.copies().length, w1.copies().length], [1, 1])
    t.notOk(readFileSync(w1.copies()[0] as string).includes('a telling text'))
    t.strictSame(await client.blobs.put(bytes), { digest, sizeBytes: bytes.length, sentBytes: 0 })

    await client.namespaces.create({ name: 'shop' })
    t.strictSame(await client.namespace('shop').blobs.missing([digest]), [digest], 'knowing the digest gives no access')

    const w2 = await startNode(t, 'w2', { join: invitation })
    const task = `${(await client.services.create(serviceUsingBlob(digest, 'w2'), { wait: true })).id}.1.1`
    await t.rejects(w1.fetch(task, digest), { code: 'ERR_SKEIN_NOT_FOUND' }, 'a holder gets no key for a task of another node')

    const [damaged = ''] = m1.copies()
    writeFileSync(damaged, readFileSync(damaged).fill(0, 1_000_000, 1_000_010))
    t.equal(
      digestOf(await w2.fetch(task, digest)),
      digest,
      'the leader relays the intact copy from w1, which accepts no connections',
    )

    await w1.peer.stop()
    await client.nodes.remove('w1', { force: true })
    await eventually('the blob is back on two nodes', async () => {
      await client.blobs.put(bytes).catch(() => undefined)
      await w2.fetch(task, digest)
      // A copy is intact if its file name is the hash of its contents.
      const copies = [...m1.copies(), ...w2.copies()].filter((path) => path.endsWith(digestOf(readFileSync(path)).slice(7)))
      return copies.length === 2 || undefined
    })

    const { version, spec } = await client.services.get('app')
    await client.services.replace('app', { ...spec, labels: { used: 'again' } }, version)
    await client.services.remove('app')
    await eventually('the copies are collected', async () => [...m1.copies(), ...w2.copies()].length === 0 || undefined)
  },
)

t.test('an upload outlives the leader, and a restore names the image that its backup lacks', async (t) => {
  const m1 = await startNode(t, 'm1')
  const invitation = await m1.peer.invite('manager')
  const others = [await startNode(t, 'm2', { join: invitation }), await startNode(t, 'm3', { join: invitation })]
  const { peer } = others[0] as typeof m1
  await eventually('all three vote', async () => (await peer.clusterStatus()).quorum.voters === 3 || undefined)
  const bytes = randomBytes(2_000_000)
  let stopped: Promise<void> | undefined
  const onProgress = (doneBytes: number): void => {
    if (doneBytes > 0) stopped ??= m1.peer.stop()
  }
  const { digest } = await peer.blobs.put(bytes, { onProgress })
  await stopped
  await eventually('the survivors hold it', async () => others.every(({ copies }) => copies().length === 1) || undefined)
  await peer.services.create({ ...serviceUsingBlob(digest, 'new'), mode: { replicas: 0 } })
  // The spec that a deploy writes for older managers (below feature level 5). It has no blob, and is tied to the node that built
  // the image. That node's id is gone after a restore, so it must be found by its name, `new`.
  const task = { driver: 'idle', command: ['idle'], image: 'old', localImage: { name: 'old', ids: { new: digest } } }
  await peer.services.create({ name: 'old', task, placement: { constraints: ['node.id == gone'] } })

  const dir = freshDir(t)
  async function restored(images: boolean) {
    const [file, passphrase] = [join(dir, `${images}.backup`), 'a long passphrase']
    await writeBackup(file, peer.backup({ passphrase, images }))
    const { missing } = await restoreBackup(file, { dir: join(dir, String(images)), passphrase, name: 'new' })
    return { missing, ...(await startNode(t, 'new', { dir: join(dir, String(images)) })) }
  }
  const full = await restored(true)
  t.equal(full.missing, undefined)
  const { id } = await full.peer.services.scale('app', 1, { wait: true })
  t.equal(digestOf(await full.fetch(`${id}.1.1`, digest)), digest)
  await eventually('the builder is found by name', async () => (await full.peer.services.get('old')).running === 1 || undefined)

  const bare = await restored(false)
  t.strictSame([bare.missing, await bare.peer.blobs.missing([digest])], [['image app of service app'], [digest]])
  t.match((await bare.peer.doctor()).findings.at(-1), { check: 'copies', text: /^no node .* image app of service app$/ })
  t.match(await bare.peer.blobs.put(bytes), { sentBytes: bytes.length })
})
