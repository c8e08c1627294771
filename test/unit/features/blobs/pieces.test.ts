/**
 * Tests how blobs (image layers and uploaded files) are encrypted ("sealed") in fixed-size pieces, and how stored images are
 * named and validated.
 */
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import {
  openPieces,
  pieceBytes,
  pieceCountOf,
  sealedOffsetOf,
  sealedSizeOf,
  sealPiece,
} from '../../../../lib/features/blobs/pieces.js'
import { engineNameOf, readImageConfig, rejectPlatform, tagName } from '../../../../lib/model/data/stored-image.js'
import { makeSealKey } from '../../../../lib/protocol/security/index.js'

const random = seededRandom(1)
const below = (bound: number): number => Math.floor(random() * bound)

async function* randomChunks(bytes: Buffer): AsyncGenerator<Uint8Array> {
  for (let at = 0, length = 0; at < bytes.length; at += length) {
    length = 1 + below(random() < 0.5 ? 40 : 2 * pieceBytes)
    yield bytes.subarray(at, at + length)
  }
}

t.test('decryption can start at any piece, however the bytes are chunked, and detects any damage', async (t) => {
  for (const sizeBytes of [0, 1, pieceBytes - 1, pieceBytes, pieceBytes + 1, 3 * pieceBytes]) {
    const plain = Buffer.alloc(sizeBytes, `seven ${sizeBytes % 10}`)
    const sealing = { digest: 'sha256:a', sizeBytes, key: makeSealKey() }
    const pieces = Array.from({ length: pieceCountOf(sizeBytes) }, (_, at) =>
      sealPiece(sealing, at, plain.subarray(at * pieceBytes, (at + 1) * pieceBytes)),
    )
    const sealed = Buffer.concat(pieces)
    async function* opened(bytes: Buffer, first = 0): AsyncGenerator<Uint8Array> {
      for await (const piece of openPieces(sealing, first, randomChunks(bytes))) yield piece.plain
    }
    t.equal(sealed.length, sealedSizeOf(sizeBytes))
    for (const first of pieces.keys())
      t.ok((await buffer(opened(sealed.subarray(sealedOffsetOf(first)), first))).equals(plain.subarray(first * pieceBytes)))
    const [flipped, at] = [Buffer.from(sealed), below(sealed.length)]
    flipped[at]! ^= 1
    const damaged = [flipped, sealed.subarray(0, at), ...(pieces.length > 1 ? [Buffer.concat(pieces.toReversed())] : [])]
    for (const bytes of damaged) await t.rejects(buffer(opened(bytes)), { code: 'ERR_SKEIN_CORRUPT' })
  }
})

t.test('a stored image has one name in the registry, and one for each namespace in an engine', async (t) => {
  t.strictSame(['web', 'docker.io/library/web:latest', 'ghcr.io/a/web:1'].map(tagName), [
    'web:latest',
    'web:latest',
    'ghcr.io/a/web:1',
  ])
  const pin = { name: 'web', stored: `sha256:${'a'.repeat(64)}` }
  t.equal(engineNameOf({}, pin), engineNameOf({}, { ...pin, name: 'web:latest' }))
  const others = [
    engineNameOf({ namespace: 'shop', namespaceId: 'x' }, pin),
    engineNameOf({}, { ...pin, stored: `sha256:${'b'.repeat(64)}` }),
  ]
  t.notOk(others.includes(engineNameOf({}, pin)))
})

t.test('an image configuration is parsed or rejected, and a platform that no node runs is reported', async (t) => {
  const good = JSON.stringify({ os: 'linux', architecture: 'arm64', rootfs: { diff_ids: [`sha256:${'a'.repeat(64)}`] } })
  t.match(readImageConfig(Buffer.from(good)), { platform: 'linux/arm64', layers: { length: 1 } })
  for (const bad of ['', 'null', '7', '[]', good.slice(1), good.replace('sha256', '../x'), good.replace('"linux"', '{}')])
    t.throws(() => readImageConfig(Buffer.from(bad)), { code: 'ERR_SKEIN_INVALID_SPEC' })
  const nodes = [{ description: { arch: 'x64' } as never }]
  t.throws(() => rejectPlatform('web', 'linux/arm64', nodes), /built for linux\/arm64, and the nodes run linux\/amd64/)
  for (const platform of ['linux/amd64', 'linux/386']) t.doesNotThrow(() => rejectPlatform('web', platform, nodes))
})
