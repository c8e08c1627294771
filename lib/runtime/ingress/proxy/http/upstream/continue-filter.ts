/**
 * Removes `100 Continue` responses from a task's bytes before undici parses them. RFC 9110 §15.2 allows them even if the request
 * did not ask for one, but undici fails on them. Pure.
 */
import { httpLimits } from '../limits.js'

const statusEnd = 'HTTP/1.1 100'.length
const interim = /^HTTP\/1\.[01] 1(?!01)\d\d$/
const nothing = Buffer.alloc(0)

export class ContinueFilter {
  /** The beginning of a head whose status or end has yet to arrive. */
  #pending: Buffer = nothing
  /** Undefined from the final response on. */
  #onContinue: (() => void) | undefined

  /** Call this before each request. */
  expect(onContinue: () => void): void {
    this.#onContinue = onContinue
  }

  /** Returns the bytes for the parser. */
  pass(chunk: Buffer): Buffer {
    if (this.#onContinue === undefined) return chunk
    let rest = this.#pending.length === 0 ? chunk : Buffer.concat([this.#pending, chunk])
    const retained: Buffer[] = []
    while (rest.length >= statusEnd) {
      const start = rest.toString('latin1', 0, statusEnd)
      const end = interim.test(start) ? rest.indexOf('\r\n\r\n') : undefined
      if (end === -1 && rest.length <= httpLimits.responseHeadBytes) break
      if (end === undefined || end === -1) {
        this.#onContinue = undefined
        this.#pending = nothing
        return retained.length === 0 ? rest : Buffer.concat([...retained, rest])
      }
      if (start.endsWith('100')) this.#onContinue()
      else retained.push(rest.subarray(0, end + 4))
      rest = rest.subarray(end + 4)
    }
    this.#pending = rest
    return Buffer.concat(retained)
  }
}
