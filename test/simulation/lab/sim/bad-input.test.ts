/**
 * Tests the input validation of `skein/sim`: its Raft simulators, and `checkHistory`, which checks key-value operations for
 * linearizability.
 */
import t from 'tap'
import { checkHistory, simulate, simulateFailover } from '../../../../lib/lab/sim/index.js'

const put = { client: 'a', op: 'put', key: 'k', value: 7, ok: true, invokeUs: 100, returnUs: 200 }
const get = { ...put, op: 'get', invokeUs: 300, returnUs: 400 }
const check = (...history: unknown[]) => checkHistory(history as never).outcome

t.test('a malformed history is rejected with its record and field', async (t) => {
  for (const [record, option] of [
    [{ ...get, invokeUs: undefined, invokeMs: 300 }, 'history[1].invokeUs'],
    [{ ...get, returnUs: 299 }, 'history[1].returnUs'],
    [{ ...get, returnUs: null }, 'history[1].returnUs'],
    [{ ...get, value: { n: 7 } }, 'history[1].value'],
    [{ ...get, op: 'read' }, 'history[1].op'],
    [{ ...get, op: 'cas' }, 'history[1].from'],
    [{ ...get, ok: 1 }, 'history[1].ok'],
    [null, 'history[1]'],
  ] as const)
    t.throws(() => check(put, record), { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option } })
})

t.test('undefined stands for an absent key, and for the return of an unknown outcome', async (t) => {
  t.equal(check({ ...get, value: undefined }), 'linearizable')
  t.equal(check(put, { ...get, value: undefined }), 'violated')
  t.equal(check({ ...put, ok: null, returnUs: undefined }, get), 'linearizable')
})

t.test('simulate refuses unknown or invalid options', async (t) => {
  for (const [input, option] of [
    [{ hooks: { cary: () => undefined } }, 'hooks'],
    [{ hooks: { diskAnswers: 'never' } }, 'hooks.diskAnswers'],
    [{ hooks: { carry: true } }, 'hooks.carry'],
    [{ without: ['los'] }, 'without'],
    [{ skip: ['safety'] }, 'skip'],
    [{ hook: {} }, 'options'],
    [{ carry: () => undefined }, 'options'],
    [{ seed: '1' }, 'seed'],
  ] as const)
    t.throws(() => simulate({ seed: 1, ...input } as never), { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option } })
})

t.test('simulateFailover refuses a misspelled hook or incident', async (t) => {
  for (const [input, option] of [
    [{ hooks: { cary: () => undefined } }, 'hooks'],
    [{ incident: 'leader-die' }, 'incident'],
  ] as const) {
    const options = { seed: 1, incident: 'leader-dies', ...input } as never
    t.throws(() => simulateFailover(options), { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option } })
  }
})

t.test("an error in the user's own code is not blamed on the core", async (t) => {
  const cause = new Error('a typo')
  const fail = (): never => {
    throw cause
  }
  for (const hook of ['carry', 'apply']) {
    const verdict = { outcome: 'violated', check: 'hook-threw', message: `hooks.${hook} threw: a typo`, error: cause }
    t.has(simulate({ seed: 1, hooks: { [hook]: fail } }), verdict)
    t.has(simulateFailover({ seed: 1, incident: 'sleeper', hooks: { [hook]: fail } }), verdict)
  }
  t.has(simulate({ seed: 1, trace: fail }), { check: 'hook-threw', message: 'trace threw: a typo' })
  t.throws(() => simulate({ seed: 1, adjust: (() => ({ nodes: 3 })) as never }), { message: /adjust: .*got one without/ })
  t.throws(() => simulate({ seed: 1, adjust: (() => {}) as never }), { message: /adjust: expected .*plan/ })
  t.throws(() => simulate({ seed: 1, adjust: (plan) => ({ ...plan, network: { lossRate: 0.3 } as never }) }), {
    message: /keep plan\.network\.duplicateRate/,
  })
  t.throws(() => simulate({ seed: 1, adjust: (plan) => ({ ...plan, network: { ...plan.network, lossRate: 30 } }) }), {
    message: /plan\.network\.lossRate to be a probability/,
  })
})
