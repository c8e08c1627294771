/** A note is text that a client stores with a service, secret, config or network. skein never interprets it. */

import { checkSchema, text } from './validate.js'

/** A service stores up to seven copies of its spec, and each of them has a note. */
const serviceNoteCharsMax = 262_144
/** Every list of secrets, configs or networks carries all their notes. */
const headNoteCharsMax = 8_192

const noteSchemaOf = (charsMax: number) => text(new RegExp(`^[^]{1,${charsMax}}$`), `text of 1 to ${charsMax} characters`)

/** @internal */
export const serviceNoteSchema = noteSchemaOf(serviceNoteCharsMax)
const headNoteSchema = noteSchemaOf(headNoteCharsMax)

/** The note of a new secret, config or network, ready to be spread. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkedNote(note: string | undefined): { readonly note: string } | undefined {
  return note === undefined ? undefined : { note: checkSchema(headNoteSchema, note, 'note') }
}
