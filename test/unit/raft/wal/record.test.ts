/**
 * Tests the record format of Raft's write-ahead log. Each record's CRC continues from the previous one, forming a chain. A scan
 * classifies what follows the last valid record as `clean` (only zeros), `torn` (a write that a crash interrupted) or `corrupt`.
 */
import t from 'tap'
import { encodeRecord, scanRecords } from '../../../../lib/raft/wal/record.js'

/**
 * Encodes one record for each payload, and pads the file with zeros. A record has a 16-byte header. The chain starts from the
 * arbitrary CRC 7, so `scanRecords(bytes, 0, 7)` reads it from offset 0.
 */
function chain(...payloads: string[]): { bytes: Buffer; offsets: number[] } {
  const parts: Buffer[] = []
  const offsets: number[] = []
  let [crc, at] = [7, 0]
  for (const payload of payloads) {
    const record = encodeRecord(Buffer.from(payload), crc)
    offsets.push(at)
    parts.push(record.bytes)
    at += record.bytes.length
    crc = record.crc
  }
  return { bytes: Buffer.concat([...parts, Buffer.alloc(4096 - at)]), offsets }
}

function payloads(bytes: Buffer): string[] {
  return scanRecords(bytes, 0, 7).records.map((record) => Buffer.from(record.payload).toString())
}

t.test('records are read back in order up to the zeros', async (t) => {
  const { bytes } = chain('one', 'two', 'a longer third record')
  const scan = scanRecords(bytes, 0, 7)
  t.strictSame(payloads(bytes), ['one', 'two', 'a longer third record'])
  t.equal(scan.tail.state, 'clean')
})

t.test('a valid record that does not continue the CRC chain is corruption', async (t) => {
  const { bytes, offsets } = chain('one', 'two', 'three')
  const foreign = encodeRecord(Buffer.from('xxx'), 12345)
  foreign.bytes.copy(bytes, offsets[1])
  const { tail } = scanRecords(bytes, 0, 7)
  t.match(tail, { state: 'corrupt', offset: offsets[1] as number })
})

t.test('a bad record before a good one is corruption wherever the bit flipped', async (t) => {
  const { bytes, offsets } = chain('one', 'two', 'three')
  const [second, third] = offsets.slice(1) as [number, number]
  for (let at = second; at < third; at++) {
    if (at >= second + 19) break // only padding follows the payload
    for (const mask of [1, 128]) {
      const flipped = Buffer.from(bytes)
      flipped[at] = (flipped[at] as number) ^ mask
      t.match(scanRecords(flipped, 0, 7).tail, { state: 'corrupt', offset: second }, `bit ${mask} of byte ${at}`)
    }
  }
})

t.test('a last record with an unwritten, all-zero sector is torn', async (t) => {
  const long = 'x'.repeat(1500)
  const { bytes, offsets } = chain('one', long)
  const last = offsets[1] as number
  for (const sector of [0, 512, 1024]) {
    const torn = Buffer.from(bytes)
    torn.fill(0, Math.max(sector, last), sector + 512)
    t.match(scanRecords(torn, 0, 7).tail, { state: 'torn', offset: last }, `sector at ${sector}`)
    t.strictSame(payloads(torn), ['one'])
  }
})

t.test('a sector that is gone with whole records in it is corruption when a good record follows', async (t) => {
  const sector = 512
  const one = 'x'.repeat(sector - 16)
  const { bytes, offsets } = chain(one, one, 'three')
  t.same(offsets, [0, sector, 2 * sector])
  const lost = Buffer.from(bytes)
  lost.fill(0, sector, 2 * sector)
  t.match(scanRecords(lost, 0, 7).tail, { state: 'corrupt', offset: sector, reason: /a good one follows at offset 1024/ })
})

t.test(
  'a sector that held the end of one record and the start of the last one takes the last one only if it is the last',
  async (t) => {
    const { bytes, offsets } = chain('one', 'y'.repeat(700), 'z'.repeat(700))
    const [, second, third] = offsets as [number, number, number]
    const lost = Buffer.from(bytes)
    const sector = third - (third % 512)
    t.ok(second < sector && sector < third, 'they share it')
    lost.fill(0, sector, sector + 512)
    t.match(scanRecords(lost, 0, 7).tail, { state: 'corrupt', offset: second, reason: /something was written behind it/ })
    lost.fill(0, sector)
    t.match(scanRecords(lost, 0, 7).tail, { state: 'torn', offset: second }, 'with no data after it, the record is torn')
  },
)

t.test('a last record with a changed byte but no blank sector is corrupt, not torn', async (t) => {
  const { bytes, offsets } = chain('one', 'y'.repeat(1500))
  const flipped = Buffer.from(bytes)
  flipped[900] = 0x7a
  t.match(scanRecords(flipped, 0, 7).tail, { state: 'corrupt', offset: offsets[1] as number })
})
