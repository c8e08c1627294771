/** Tests `Slab`, an allocator that cuts small buffers out of larger shared ones. */
import t from 'tap'
import { Slab } from '../../../../lib/protocol/security/slab.js'

t.test('pieces of any size never overlap, and keep little other memory alive', async (t) => {
  const slab = new Slab()
  const sizes = Array.from({ length: 250 }, (_, at) => (at * 997) % 6_000)
  const pieces = sizes.map((sizeBytes, at) => slab.take(sizeBytes).fill(at))
  t.ok(pieces.every((piece, at) => piece.equals(Buffer.alloc(sizes[at]!, at))))
  const storedBytes = [...new Set(pieces.map(({ buffer }) => buffer))].reduce((sum, { byteLength }) => sum + byteLength, 0)
  t.ok(storedBytes < 1.2 * sizes.reduce((sum, each) => sum + each))
})
