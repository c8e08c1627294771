/** Tests the defensive copies of API arguments and results, which keep a caller's later mutations from affecting skein. */
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { copyInput, copyResult } from '../../../lib/base/copy.js'

t.test('an input shares no data with its copy, also across realms', async (t) => {
  const input = runInNewContext('({ list: [{ bytes: Uint8Array.of(1) }], at: new Date(5) })')
  const copy = copyInput(input)
  input.list[0].bytes.fill(0)
  input.at.setTime(0)
  t.strictSame([copy.list[0].bytes[0], copy.at.getTime()], [1, 5])
  t.ok(copyInput(process.env) !== process.env && copyInput(process.env).PATH === process.env.PATH)
})

t.test('signals, objects with methods and excluded keys are not copied', async (t) => {
  const input = {
    signal: new AbortController().signal,
    driver: { start() {} },
    stream: { async *[Symbol.asyncIterator]() {} },
    logger: {},
  }
  for (const [key, value] of Object.entries(copyInput(input, ['logger']))) t.equal(value, Reflect.get(input, key), key)
})

t.test('options that a spread would miss are kept', async (t) => {
  const proxy = new Proxy({}, { get: (_target, key) => (key === 'wait' ? true : undefined) })
  for (const o of [proxy, Object.defineProperty({}, 'wait', { value: true }), Object.create({ wait: true })])
    t.equal(copyInput(o).wait, true)
})

t.test('invalid input is left to validation', async (t) => {
  const cycle: Record<string, unknown> = {}
  Object.assign(cycle, { left: cycle, right: cycle })
  t.ok(copyInput(cycle).left === cycle)
  const throwing = Object.defineProperty({}, 'name', { enumerable: true, get: () => JSON.parse('') })
  t.ok(copyInput(throwing) === throwing)
  const text = '{"__proto__":{"a":1},"b":2}'
  for (const copy of [copyInput, copyResult]) t.equal(JSON.stringify(copy(JSON.parse(text))), text)
})
