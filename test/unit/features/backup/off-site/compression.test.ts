/**
 * Tests the compression of off-site backups. Data is compressed in independent blocks ("members"), and the stored objects may
 * split that stream anywhere.
 */
import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { Compressor, decompressed } from '../../../../../lib/features/backup/off-site/compression.js'

const mebibyte = 1024 * 1024
const plain = Buffer.concat([Buffer.alloc(mebibyte, 'text '), randomBytes(mebibyte), Buffer.alloc(mebibyte + 7)])
const members: Uint8Array[] = []
const compressor = new Compressor(async (member) => void members.push(member))
for (let at = 0; at < plain.length; at += 300_007) await compressor.write(plain.subarray(at, at + 300_007))
await compressor.end()

t.test('random bytes are stored as they are, and the blocks around them shrink', async (t) => {
  t.equal(members.length, 4)
  t.ok(Buffer.concat(members).length < 1.02 * mebibyte)
})

t.test('an object may end anywhere around the end of a member', async (t) => {
  const all = Buffer.concat(members)
  for (let offset = -9; offset <= 11; offset++) {
    const cut = (members[0] as Uint8Array).length + offset
    t.ok(plain.equals(await buffer(decompressed(Readable.from([all.subarray(0, cut), all.subarray(cut)])))), `${offset}`)
  }
})

t.test("the source's error reaches the reader, also between two members", async (t) => {
  async function* failing() {
    yield* members.slice(0, 1)
    throw new Error('the next object is missing')
  }
  await t.rejects(buffer(decompressed(failing())), /the next object is missing/)
})

t.test('a reader that stops early closes the source', async (t) => {
  const source = Readable.from(Array.from({ length: 1_000 }, () => members[1]))
  const closed = new Promise((resolve) => source.on('close', resolve))
  for await (const _ of decompressed(source[Symbol.asyncIterator]())) break
  await closed
  t.notOk(source.readableEnded)
})
