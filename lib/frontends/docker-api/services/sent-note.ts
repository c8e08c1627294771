/** Keeps what a client sent for a secret, a config or a network and skein has no field for. Pure. */
import type { Reader } from '../decode.js'

/** No note if nothing is to be kept, so that plain objects also work below level 5. */
export function noteFor(sent: object): { readonly note?: string } {
  const note = JSON.stringify(sent)
  return note === '{}' ? {} : { note }
}

export function sentIn<T extends object>({ note = '{}' }: { readonly note?: string }, reader: Reader<T>): T {
  try {
    return reader(JSON.parse(note), '')
  } catch {
    return reader({}, '') // another program wrote the note
  }
}
