/**
 * Stores the settings of a Docker secret, config or network that skein has no field for. They go into the object's free-form
 * `note` as JSON, so that the API can return them. Pure.
 */
import type { Reader } from '../decode.js'

/** Adds no note if there is nothing to keep. */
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
