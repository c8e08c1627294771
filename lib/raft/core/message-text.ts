/** A text form of Raft messages, for a caller that writes its own transport. The runner has a faster, binary one. */
import { messageOf, SkeinError } from '../../base/errors.js'
import { type Message, makeMessage } from './messages.js'

/** Encodes a message as one line of JSON. Plain `JSON.stringify` would lose the bytes of its entries. */
export function encodeMessage(message: Message): string {
  return JSON.stringify(message, function (this: Record<string, unknown>, name, value: unknown) {
    // A Buffer has already been through its `toJSON`.
    const original = this[name]
    return ArrayBuffer.isView(original) ? (original as Uint8Array).toBase64() : value
  })
}

/**
 * Decodes the result of `encodeMessage`. It trusts the sender, as Raft does, and does not validate every field.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE
 */
export function decodeMessage(text: string): Message {
  try {
    const isBytes = (name: string, value: unknown): value is string => (name === 'data' || name === 'context') && value !== null
    const fields = JSON.parse(text, (name, value: unknown) =>
      isBytes(name, value) ? Uint8Array.fromBase64(value) : value,
    ) as Message
    const { type, from, to, term } = fields
    if (typeof type !== 'string' || ![from, to, term].every(Number.isInteger)) throw new Error('it lacks type, from, to or term')
    return makeMessage(type, from, to, term, fields)
  } catch (cause) {
    const message = `decodeMessage: expected the result of encodeMessage: ${messageOf(cause)}`
    throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', message, { path: 'message' }, { cause })
  }
}
