import '../support/short-watch.js'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { TaskBlobs } from '../../lib/drivers/task-blobs.js'
import { connect, inlineDriver, type PeerOptions, type RuntimeDriver, type ServiceSpec } from '../../lib/index.js'
import { eventually, freshDir, startPeer, type Teardown } from './support.js'

t.setTimeout(240_000)
t.jobs = 3

const { signal } = new AbortController()
const digestOf = (bytes: Uint8Array): string => `sha256:${createHash('sha256').update(bytes).digest('hex')}`

/** A peer with a directory, whose driver runs idle tasks and lends its access to blobs. */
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
  const peer = await startPeer(t, { name, dir, drivers: [driver], timing: { tickMs: 50, electionTicks: 20 }, ...options })
  const shelf = join(dir, 'blobs')
  const copies = () =>
    (existsSync(shelf) ? readdirSync(shelf) : []).filter((each) => each.length === 64).map((each) => join(shelf, each))
  async function fetch(task: string, digest: string): Promise<Buffer> {
    const file = await (blobs as TaskBlobs).file(task, digest, signal)
    const bytes = readFileSync(file.path)
    await file[Symbol.asyncDispose]()
    return bytes
  }
  return { peer, dir, copies, fetch }
}

function using(stored: string, node: string): ServiceSpec {
  const task = { driver: 'idle', command: ['idle'], image: 'app', localImage: { name: 'app', ids: {}, stored } }
  return { name: 'app', task, placement: { constraints: [`node.name == ${node}`] } }
}

t.test('a blob is sent once, lies encrypted on two nodes, survives damage and loss, and is collected', async (t) => {
  const m1 = await startNode(t, 'm1')
  const invitation = await m1.peer.invite('worker')
  const w1 = await startNode(t, 'w1', { join: invitation, listen: 'none' })
  const client = await connect(await m1.peer.invite('manager'))
  t.teardown(() => client.stop())
  const bytes = Buffer.concat([Buffer.from('a telling text'), randomBytes(3_000_000)])
  const digest = digestOf(bytes)
  await t.rejects(client.services.create(using(digest, 'w2')), { code: 'ERR_SKEIN_NOT_FOUND', message: /was not sent/ })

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
  const task = `${(await client.services.create(using(digest, 'w2'), { wait: true })).id}.1.1`
  await t.rejects(w1.fetch(task, digest), { code: 'ERR_SKEIN_NOT_FOUND' }, 'a holder gets no key for a task of another node')

  const [damaged = ''] = m1.copies()
  writeFileSync(damaged, readFileSync(damaged).fill(0, 1_000_000, 1_000_010))
  t.equal(digestOf(await w2.fetch(task, digest)), digest, 'the leader relays from a holder that only dials out')

  await w1.peer.stop()
  await client.nodes.remove('w1', { force: true })
  await eventually('the blob is back on two nodes', async () => {
    await client.blobs.put(bytes).catch(() => undefined)
    await w2.fetch(task, digest)
    const copies = [...m1.copies(), ...w2.copies()].filter((path) => path.endsWith(digestOf(readFileSync(path)).slice(7)))
    return copies.length === 2 || undefined
  })

  const { version, spec } = await client.services.get('app')
  await client.services.replace('app', { ...spec, labels: { used: 'again' } }, version)
  await client.services.remove('app')
  await eventually('the copies are collected', async () => [...m1.copies(), ...w2.copies()].length === 0 || undefined)
})
