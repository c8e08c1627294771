/** Tests `checkHistory` with a caller's own model. `linearizability.test.ts` compares the search with brute force. */
import t from 'tap'
import { checkHistory, type HistoryModel, type ModelCall } from '../../../../lib/lab/sim/linearizability/index.js'

const call = (op: string, fields: Partial<ModelCall>, invokeUs: number, returnUs: number | null): ModelCall => ({
  op,
  ok: returnUs === null ? null : true,
  invokeUs,
  returnUs,
  ...fields,
})
const add = (value: unknown, invokeUs: number, returnUs: number | null) => call('add', { value }, invokeUs, returnUs)
const take = (result: unknown, invokeUs: number, returnUs: number | null) => call('take', { result }, invokeUs, returnUs)

/** Changes its state in place, as students write it. */
const queue: HistoryModel<unknown[]> = {
  initial: [],
  step(items, { op, value }) {
    if (op === 'take') return { result: items.shift(), state: items }
    items.push(value)
    return { state: items }
  },
}

t.test('a queue is checked against its model', async (t) => {
  for (const [name, history, expected] of [
    ['in order', [add(1, 0, 1), add(2, 2, 3), take(1, 4, 5), take(2, 6, 7), take(null, 8, 9)], 'linearizable'],
    ['out of order', [add(1, 0, 1), add(2, 2, 3), take(2, 4, 5)], 'violated'],
    ['concurrent adds', [add(1, 0, 3), add(2, 2, 3), take(2, 4, 5)], 'linearizable'],
    ['taken twice', [add(1, 0, 1), take(1, 2, 5), take(1, 2, 5)], 'violated'],
    ['taken by a call that timed out', [add(1, 0, 1), take(undefined, 2, null), take(null, 4, 5)], 'linearizable'],
    ['refused', [{ ...add(1, 0, 1), ok: false }, take(1, 2, 3)], 'violated'],
    ['another key', [{ ...add(1, 0, 1), key: 'other' }, take(null, 2, 3)], 'linearizable'],
    ['equal objects', [add({ id: 1 }, 0, 1), take({ id: 1 }, 2, 3)], 'linearizable'],
  ] as const)
    t.equal(checkHistory<unknown[], ModelCall>(history, { model: queue }).outcome, expected, name)
  t.same(queue.initial, [])
})

t.test('states that JSON cannot tell apart are different states', async (t) => {
  const model: HistoryModel<Map<string, unknown>> = {
    initial: new Map(),
    step: (state, { op, value }) => (op === 'add' ? { state: state.set('v', value) } : { state, result: state.get('v') }),
  }
  for (const last of [1, 2])
    t.equal(checkHistory([add(1, 0, 5), add(2, 0, 5), take(last, 6, 7)], { model }).outcome, 'linearizable')
})

t.test('a faulty model gives an error, and never a verdict', async (t) => {
  class Box {}
  for (const [model, message] of [
    [{ initial: 0, step: () => JSON.parse('{') }, /^model: step threw for add 1 in the state 0: /],
    [{ initial: 0, step: () => undefined }, /must return \{ state, result \}, and returned undefined/],
    [{ initial: 0, step: async () => ({ state: 1 }) }, /must return \{ state, result \}, and returned Promise/],
    [{ initial: new Box(), step: () => ({ state: 1 }) }, /plain data, got Box/],
    [{ initial: 0, step: () => ({ state: () => 1 }) }, /structuredClone/],
    [{ step: () => ({ state: 1 }) }, /expected \{ initial, step \}/],
    [null, /expected \{ initial, step \}/],
  ] as const)
    t.throws(() => checkHistory([add(1, 0, 1)], { model: model as never }), { code: 'ERR_SKEIN_INVALID_OPTION', message })
})

t.test('a malformed call is named', async (t) => {
  t.throws(() => checkHistory([add(1, 0, 1), add(1, 5, 4)], { model: queue }), { message: /^history\[1\]\.returnUs: / })
})
