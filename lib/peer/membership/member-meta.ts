/** What a peer publishes about itself in its record of the failure detector. */
import * as v from 'valibot'
import { decode, encode } from '../../base/wire/codec.js'
import { metaBytesMax } from '../../overlay/swim/index.js'

/** A peer of 0.10.0 publishes neither field. */
export interface MemberLabel {
  /** The node's name. */
  readonly name?: string | undefined
  /** Identifies the host of a peer that advertises a loopback address. */
  readonly host?: string | undefined
}

const labelSchema = v.object({ name: v.optional(v.string()), host: v.optional(v.string()) })

/** The app's announcements may use all the space, so the label is left out if both do not fit. */
export function encodeMeta(label: MemberLabel, announced: object): Uint8Array {
  const both = encode({ ...label, ...announced })
  return Uint8Array.from(both.length <= metaBytesMax ? both : encode(announced))
}

export function labelIn(meta: Uint8Array | undefined): MemberLabel {
  if (meta === undefined || meta.length === 0) return {}
  try {
    return v.parse(labelSchema, decode(meta, metaBytesMax))
  } catch {
    return {} // another member's malformed record must not fail this peer
  }
}
