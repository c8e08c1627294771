/** Saves memory in the SWIM simulator, where every member keeps a record of every other member. */
import { hashText, mixBits } from '../../../../../lib/base/hash.js'
import type { MemberRecord, RecordInterner } from '../../../../../lib/overlay/swim/index.js'

/** Pool slots per member: room for its current and earlier records, each with different sets of accusers. */
const slotsPerMember = 128

/**
 * Interns equal records. Otherwise 10,000 members would hold 100 million objects. The pool keeps the last record for each hash,
 * so a collision only costs memory.
 */
export class RecordPool {
  readonly #slots: (MemberRecord | undefined)[]

  constructor(members: number) {
    const bits = Math.ceil(Math.log2(members * slotsPerMember))
    this.#slots = Array.from({ length: 2 ** bits })
  }

  readonly share: RecordInterner = (record) => {
    const at = hashOf(record) & (this.#slots.length - 1)
    const known = this.#slots[at]
    if (known !== undefined && isSame(known, record)) return known
    this.#slots[at] = record
    return record
  }
}

function hashOf({ id, epoch, incarnation, state, profile, accusations }: MemberRecord): number {
  let hash = mixBits(mixBits(hashText(id) ^ epoch) ^ incarnation)
  hash = mixBits(hash ^ (state.length + 8 * (profile === undefined ? 0 : profile.version + 1)))
  for (const { by, saw } of accusations) hash = mixBits(hash ^ hashText(by) ^ saw.length)
  return hash
}

function isSame(one: MemberRecord, other: MemberRecord): boolean {
  return (
    one === other ||
    (one.id === other.id &&
      one.epoch === other.epoch &&
      one.incarnation === other.incarnation &&
      one.state === other.state &&
      one.profileVersion === other.profileVersion &&
      one.profile === other.profile &&
      one.accusations.length === other.accusations.length &&
      one.accusations.every(({ by, saw }, at) => by === other.accusations[at]?.by && saw === other.accusations[at]?.saw))
  )
}
