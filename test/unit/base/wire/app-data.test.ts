/**
 * Tests how values from an app are serialised. `packData(value, name, limitBytes)` returns the bytes, or a description of why the
 * value is rejected. `new Converted(x)` is an object whose `toJSON` returns `x`. `sentValues` is a shared set of samples, and
 * `receivedValues` is the plain data that they must arrive as.
 */
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { packData, unpackData } from '../../../../lib/base/wire/app-data.js'
import { encode } from '../../../../lib/base/wire/codec.js'
import { Converted, receivedValues, sentValues } from '../../../support/app-values.js'

const pack = (value: unknown) => packData(value, 'data', 10_000)
const nested = (levels: number): unknown => (levels === 0 ? 1 : [nested(levels - 1)])

t.test('instances, toJSON and values of another realm arrive as plain data', async (t) => {
  t.strictSame(unpackData(pack(sentValues) as Uint8Array), receivedValues)
})

t.test("a DOMException of another realm, such as an abort's reason under Jest, arrives as an error", async (t) => {
  const foreign = Object.create(runInNewContext('Error.prototype'), Object.getOwnPropertyDescriptors(DOMException.prototype))
  const reason = Object.setPrototypeOf(new DOMException('late', 'TimeoutError'), foreign)
  t.match(unpackData(pack(reason) as Uint8Array), { name: 'TimeoutError', message: 'late' })
})

t.test('values that earlier releases passed directly to the codec still encode to the same bytes', async (t) => {
  class Itself {
    readonly a = 1
    toJSON() {
      return this
    }
  }
  for (const value of [
    [Number.NaN, Number.NEGATIVE_INFINITY, undefined, new Date(-1), Buffer.from('a')],
    { constructor: 'x', toJSON: 'y', gone: undefined },
    Object.defineProperty({ a: 1 }, 'toJSON', { value: () => 2 }),
    Object.assign([1], { toJSON: () => 2 }),
    Object.assign(Object.create(null), { a: 1, [Symbol.toStringTag]: 'Module' }),
    { a: new Converted(undefined), b: new Converted(new Converted(1)), c: new Itself() },
    new Converted([new Set([1]), new Map([['a', 1]]), Uint8Array.of(1, 2).buffer]),
    nested(63),
  ])
    t.strictSame(pack(value), encode(value))
})

t.test('a value that would lose something is rejected with its path', async (t) => {
  const circle = { next: [] as unknown[] }
  circle.next.push(new Converted(circle))
  const endless = (): object => ({ toJSON: endless })
  for (const [value, message] of [
    [circle, /^data\.a\.next\[0\]: a circular reference/],
    [[1, () => 1], /^data\.a\[1\]: .*a function$/],
    [new Map([['k', 1]]), /^data\.a: .*Map, which would lose its contents$/],
    [runInNewContext('({ b: new (class extends Set {})() })'), /^data\.a\.b: .*Set/],
    [new Converted(new Map([[{}, 1]])), /^data\.a: .*Map/],
    [new Converted(2n ** 60n), /^data\.a: .*a bigint$/],
    [Promise.resolve(), /^data\.a: .*Promise/],
    [new Float32Array(1), /^data\.a: .*Float32Array/],
    [new Date(Number.NaN), /^data\.a: .*an invalid date$/],
    [{ toJSON: () => JSON.parse('{') }, /^data\.a: a getter or toJSON threw: .*JSON/],
    [endless(), /^data\.a: nested deeper/],
    [nested(63), /…: nested deeper than 63 levels$/],
    [new Array(2 ** 31), /^data: at least 10001 bytes/],
  ] as const)
    t.match(pack({ a: value }), { message })
})
