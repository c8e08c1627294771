/**
 * Serialisation test cases: values that apps put into queue jobs, results and topics, each with the value that the receiver
 * should get.
 */
import { runInNewContext } from 'node:vm'

class Mail {
  readonly to = 'ada'
  readonly cc = undefined
}

export class Converted {
  readonly #value: unknown
  constructor(value: unknown) {
    this.#value = value
  }
  toJSON(): unknown {
    return this.#value
  }
}

const shared = { n: 1 }
const cases: Readonly<Record<string, readonly [sent: unknown, received: unknown]>> = {
  instance: [new Mail(), { to: 'ada' }],
  id: [new Converted('7'), '7'],
  literal: [{ secret: 1, toJSON: () => ({ at: new Date(5) }) }, { at: new Date(5) }],
  url: [new URL('https://example.com/a'), 'https://example.com/a'],
  buffer: [Buffer.from('abc').subarray(1), Uint8Array.of(98, 99)],
  /** Objects from another realm, for which `instanceof` fails. */
  foreign: [
    runInNewContext('({ list: [new Date(5), Uint8Array.of(1, 2).subarray(1), new (class { a = 1 })()] })'),
    { list: [new Date(5), Uint8Array.of(2), { a: 1 }] },
  ],
  error: [
    runInNewContext('Object.assign(new TypeError("no", { cause: 1 }), { code: "E", stack: "here" })'),
    { name: 'TypeError', message: 'no', stack: 'here', cause: 1, code: 'E' },
  ],
  /** Half of a surrogate pair. */
  cut: ['a😀'.slice(0, 2), 'a\uFFFD'],
  /** A leading byte order mark must survive. */
  marked: [new Converted('\uFEFF'.padEnd(80)), '\uFEFF'.padEnd(80)],
  list: [
    [undefined, shared, shared],
    [null, shared, shared],
  ],
}

export const sentValues = Object.fromEntries(Object.entries(cases).map(([name, [sent]]) => [name, sent]))
export const receivedValues = Object.fromEntries(Object.entries(cases).map(([name, [, received]]) => [name, received]))
