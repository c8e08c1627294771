/**
 * Tests `checkHistory`, which decides whether concurrent get, put and compare-and-set operations are linearizable: explained by
 * one order that respects their start and end times. `ok: null` marks an unknown outcome, and a "witness" is the explanation of a
 * violation.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import {
  checkHistory,
  formatHistory,
  type HistoryVerdict,
  type Operation,
  parseHistory,
  type Value,
} from '../../../../lib/lab/sim/linearizability/index.js'

type Times = readonly [invokeUs: number, returnUs: number]

const put = (client: string, value: Value, [invokeUs, returnUs]: Times): Operation => ({
  client,
  op: 'put',
  key: 'k',
  value,
  ok: true,
  invokeUs,
  returnUs,
})
const get = (client: string, value: Value, times: Times): Operation => ({ ...put(client, value, times), op: 'get' })
const cas = (client: string, from: Value, value: Value, times: Times): Operation => ({
  ...put(client, value, times),
  op: 'cas',
  from,
})
const mismatch = (...args: Parameters<typeof cas>): Operation => ({ ...cas(...args), ok: false })
const unknown = (operation: Operation): Operation => ({ ...operation, ok: null, returnUs: null })

function violation(verdict: HistoryVerdict): Extract<HistoryVerdict, { outcome: 'violated' }> {
  if (verdict.outcome !== 'violated') throw new Error(`expected a violation, got ${verdict.outcome}`)
  return verdict
}

t.test('a register that does one thing at a time is linearizable', async (t) => {
  const history = [
    get('a', null, [0, 1]),
    put('a', 'x', [2, 3]),
    get('b', 'x', [4, 5]),
    cas('b', 'x', 'y', [6, 7]),
    mismatch('a', 'x', 'z', [8, 9]),
    get('a', 'y', [10, 11]),
  ]
  t.match(checkHistory(history), { outcome: 'linearizable', operations: 6, keys: 1 })
})

t.test('overlapping operations may take either order, but all clients see the same order', async (t) => {
  const writes = [put('a', 'x', [0, 10]), put('b', 'y', [0, 10])]
  t.equal(checkHistory([...writes, get('c', 'x', [11, 12])]).outcome, 'linearizable')
  t.equal(checkHistory([...writes, get('c', 'y', [11, 12])]).outcome, 'linearizable')
  t.equal(checkHistory([...writes, get('c', 'x', [11, 12]), get('d', 'y', [13, 14])]).outcome, 'violated')
})

t.test('a stale read is refused, and the witness names it', async (t) => {
  const { witness, key, history } = violation(
    checkHistory([put('a', 'old', [0, 1]), put('a', 'new', [2, 3]), get('b', 'old', [4, 5]), get('b', 'new', [6, 7])]),
  )
  t.equal(key, 'k')
  t.equal(history.length, 3, 'the counterexample ends at the stale read')
  t.match(witness, /the key holds "new"/)
  t.match(witness, /client b: get → "old"\n\s+it needs "old", written by client a at 0\.000000 s/)
})

t.test('a write that was acknowledged and is gone is refused', async (t) => {
  t.equal(checkHistory([put('a', 'x', [0, 1]), get('b', null, [2, 3])]).outcome, 'violated')
  t.equal(
    checkHistory([put('a', 'x', [0, 3]), get('b', 'x', [1, 2]), get('b', null, [4, 5])]).outcome,
    'violated',
    'seen once, then gone',
  )
})

t.test('a value that nobody wrote is refused', async (t) => {
  const { witness } = violation(checkHistory([put('a', 'x', [0, 1]), get('b', 'ghost', [2, 3])]))
  t.match(witness, /it needs "ghost", which nobody has written/)
  t.equal(
    checkHistory([{ ...put('a', 'x', [0, 1]), ok: false, refused: 'no quorum' }, get('b', 'x', [2, 3])]).outcome,
    'violated',
    'nor may a refused write take effect',
  )
})

t.test('two compare-and-sets cannot both succeed from one value', async (t) => {
  t.equal(checkHistory([put('a', 'x', [0, 1]), cas('a', 'x', 'y', [2, 5]), cas('b', 'x', 'z', [2, 5])]).outcome, 'violated')
  t.equal(
    checkHistory([put('a', 'x', [0, 1]), cas('a', 'x', 'y', [2, 5]), mismatch('b', 'x', 'z', [2, 5])]).outcome,
    'linearizable',
  )
  t.equal(
    checkHistory([put('a', 'x', [0, 1]), mismatch('b', 'x', 'z', [2, 5])]).outcome,
    'violated',
    'refused although it matched',
  )
})

t.test('an unknown outcome may take effect late, once, or never; not before it was asked for', async (t) => {
  const write = unknown(put('a', 'x', [0, 1]))
  const late = [write, put('b', 'y', [2, 3]), get('b', 'y', [4, 5])]
  t.equal(checkHistory(late).outcome, 'linearizable', 'never')
  t.equal(checkHistory([...late, get('b', 'x', [100, 101])]).outcome, 'linearizable', 'late')
  t.equal(
    checkHistory([...late, get('b', 'x', [100, 101]), put('b', 'z', [102, 103]), get('b', 'x', [104, 105])]).outcome,
    'violated',
    'not twice',
  )
  t.equal(checkHistory([get('b', 'x', [0, 1]), unknown(put('a', 'x', [2, 3]))]).outcome, 'violated', 'not before')
})

t.test('unknown compare-and-sets may build on each other', async (t) => {
  const chain = [unknown(cas('a', 'x', 'y', [2, 3])), unknown(cas('b', 'y', 'z', [2, 3])), put('c', 'x', [0, 1])]
  t.equal(checkHistory([...chain, get('d', 'z', [9, 10])]).outcome, 'linearizable')
  t.equal(checkHistory([...chain, get('d', 'z', [9, 10]), get('d', 'y', [11, 12])]).outcome, 'violated')
  t.equal(
    checkHistory([put('c', 'x', [0, 1]), unknown(put('a', 'y', [2, 3])), mismatch('d', 'x', 'w', [4, 5])]).outcome,
    'linearizable',
    'only an unknown write explains that it did not match',
  )
})

t.test('the shortest counterexample is reported when several keys fail', async (t) => {
  const long = [put('a', 'x', [0, 1]), put('a', 'y', [2, 3]), put('a', 'z', [4, 5]), get('a', 'x', [6, 7])]
  const short = [get('a', 'ghost', [0, 1])].map((operation) => ({ ...operation, key: 'short' }))
  t.equal(violation(checkHistory([...long, ...short])).key, 'short')
})

t.test('one client’s calls keep their order when their times touch', async (t) => {
  for (const [name, history, expected] of [
    ['one client', [put('a', 1, [0, 5]), get('a', null, [5, 9])], 'violated'],
    ['two clients', [put('a', 1, [0, 5]), get('b', null, [5, 9])], 'linearizable'],
    ['no client', [put('', 1, [0, 5]), get('', null, [5, 9])], 'linearizable'],
    ['overlapping calls', [put('a', 1, [0, 5]), get('a', null, [4, 9])], 'linearizable'],
    ['no duration', [put('a', 1, [5, 5]), get('a', null, [5, 5])], 'violated'],
    ['no duration, the read first', [get('a', null, [5, 5]), put('a', 1, [5, 5])], 'linearizable'],
    ['a later write that timed out', [get('a', 1, [0, 5]), unknown(put('a', 1, [5, 5]))], 'violated'],
  ] as const)
    t.equal(checkHistory(history).outcome, expected, name)
})

t.test('two clients that change keys at the same time cannot both miss the other’s write', async (t) => {
  const onY = (operation: Operation): Operation => ({ ...operation, key: 'y' })
  const history = [put('a', 1, [0, 5]), onY(put('b', 1, [0, 5])), onY(get('a', null, [5, 9]))]
  t.equal(checkHistory([...history, get('b', 1, [5, 9])]).outcome, 'linearizable')
  t.match(violation(checkHistory([...history, get('b', null, [5, 9])])).witness, /^keys "k", "y": .*get → null, on key/s)
})

t.test('a value that nobody wrote is found without a search', async (t) => {
  const writes = Array.from({ length: 40 }, (_, at) => unknown(put(`w${at}`, at % 2, [at, at])))
  const reads = Array.from({ length: 40 }, (_, at) => get('r', at % 2, [100 + 2 * at, 101 + 2 * at]))
  for (const last of [get('r', 99, [900, 901]), cas('r', 99, 1, [900, 901])])
    t.match(checkHistory([...writes, ...reads, last]), { outcome: 'violated', states: 0, witness: /it needs 99, which nobody/ })
})

t.test('the explanation shows a write that was still under way with its real end', async (t) => {
  const history = [put('w', 0, [0, 1]), put('w', 1, [10, 100]), get('a', 1, [20, 30]), get('b', 0, [40, 50])]
  const verdict = violation(checkHistory(history))
  t.match(verdict.witness, /0\.000010 s–0\.000100 s client w: put 1\n/)
  t.same(verdict.history, history)
})

t.test('a history round-trips through its file, and a bad line is refused by number', async (t) => {
  const history = [
    put('a', 'x', [0, 1]),
    unknown(cas('a', null, 7, [2, 3])),
    { ...get('b', null, [4, 5]), ok: false, refused: 'why' },
  ]
  t.same(parseHistory(`${formatHistory(history)}\n`), history)
  const line = JSON.stringify(history[0])
  const bad: readonly [string, string][] = [
    ['not json', 'line'],
    ['7', 'line'],
    [line.replace('"put"', '"push"'), 'op'],
    [line.replace('"a"', 'null'), 'client'],
    [line.replace('"k"', '7'), 'key'],
    [line.replace('"x"', '["x"]'), 'value'],
    [line.replace('"value"', '"from":1,"value"'), 'from'],
    [line.replace('true', '"yes"'), 'ok'],
    [line.replace('true', 'null'), 'returnUs'],
    [line.replace('"returnUs":1', '"returnUs":-1'), 'returnUs'],
    [line.replace('"returnUs":1', '"returnUs":null'), 'returnUs'],
    [line.replace('"invokeUs":0', '"invokeUs":"0"'), 'invokeUs'],
    [line.replace('"ok"', '"refused":"why","ok"'), 'refused'],
  ]
  for (const [text, field] of bad) {
    t.throws(
      () => parseHistory(`${line}\n${text}\n`),
      { code: 'ERR_SKEIN_BAD_MESSAGE', detail: { path: `line 2: ${field}` } },
      text,
    )
  }
  t.throws(() => checkHistory(history, { statesMax: 0 }), { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'statesMax' } })
})

// --- randomized tests

type Action = { readonly kind: 'put' | 'get' | 'cas'; readonly guess: number; readonly unknownOutcome: boolean }

/**
 * Generates a linearizable history. Operations overlap, each takes effect atomically at a random moment, and some callers never
 * learn the outcome. With `few`, the written values often repeat.
 */
function recordRegister(seed: number, clients: number, operations: number, values: 'unique' | 'few', keys = 1): Operation[] {
  const random = seededRandom(seed)
  const holds = new Map<string, Value>()
  const freeAtUs = Array.from({ length: clients }, () => random() * 10)
  const plans = Array.from({ length: operations }, (_, number) => {
    const client = Math.floor(random() * clients)
    const invokeUs = Math.floor((freeAtUs[client] as number) + random() * 5)
    const effectUs = invokeUs + random() * 20
    const returnUs = Math.ceil(effectUs + random() * 20)
    const action: Action = {
      kind: (['put', 'get', 'cas'] as const)[Math.floor(random() * 3)] as Action['kind'],
      guess: random(),
      unknownOutcome: random() < 0.1,
    }
    // A client with an unknown outcome continues at once. The effect may come much later.
    freeAtUs[client] = returnUs + 1
    const lateUs = action.unknownOutcome ? effectUs + random() * 200 : effectUs
    return {
      number,
      client,
      key: `k${Math.floor(random() * keys)}`,
      invokeUs,
      effectUs: lateUs,
      returnUs,
      action,
      happens: !action.unknownOutcome || random() < 0.5,
    }
  })
  const written: Value[] = [null]
  return plans
    .sort((a, b) => a.effectUs - b.effectUs)
    .flatMap(({ number, client, key, invokeUs, returnUs, action, happens }): Operation[] => {
      const now = holds.get(key) ?? null
      const value = values === 'unique' ? `v${number}` : number % 3
      const times = action.unknownOutcome ? { ok: null, invokeUs, returnUs: null } : { ok: true, invokeUs, returnUs }
      const head = { client, key, ...times }
      if (action.kind === 'get') return [{ ...head, op: 'get', value: action.unknownOutcome ? null : now }]
      if (action.kind === 'put') {
        if (happens) holds.set(key, value)
        written.push(value)
        return [{ ...head, op: 'put', value }]
      }
      const from = action.guess < 0.5 ? now : (written[Math.floor(action.guess * written.length)] as Value)
      if (from === now && happens) {
        holds.set(key, value)
        written.push(value)
      }
      return [{ ...head, op: 'cas', from, value, ok: action.unknownOutcome ? null : from === now }]
    })
    .sort((a, b) => a.invokeUs - b.invokeUs)
}

const fewRuns = { numRuns: 300 }
const anySeed = fc.integer({ min: 0, max: 2 ** 31 - 1 })

t.test('any history of an atomic register is accepted', async (t) => {
  const property = fc.property(
    anySeed,
    fc.integer({ min: 1, max: 8 }),
    fc.constantFrom('unique', 'few'),
    (seed, clients, values) => {
      return checkHistory(recordRegister(seed, clients, 120, values, 2)).outcome === 'linearizable'
    },
  )
  await t.resolves(fc.assert(property, fewRuns))
})

t.test('a history with one impossible read is refused', async (t) => {
  const property = fc.property(
    anySeed,
    fc.integer({ min: 1, max: 8 }),
    fc.nat(),
    fc.boolean(),
    (seed, clients, which, isGhost) => {
      const history = recordRegister(seed, clients, 80, 'unique')
      const reads = history.filter(({ op, ok }) => op === 'get' && ok === true)
      const victim = reads[which % Math.max(1, reads.length)]
      fc.pre(victim !== undefined)
      // Either a value nobody wrote, or one whose write had not been asked for when the read ended.
      const later = history.find(({ op, ok, invokeUs }) => op === 'put' && ok === true && invokeUs > (victim?.returnUs ?? 0))
      const value = isGhost || later === undefined ? 'ghost' : later.value
      const verdict = checkHistory(history.map((each) => (each === victim ? { ...each, value } : each)))
      return verdict.outcome === 'violated' && verdict.key === 'k0' && verdict.witness.includes(`get → ${JSON.stringify(value)}`)
    },
  )
  await t.resolves(fc.assert(property, fewRuns))
})

t.test('the checker agrees with brute force on tiny histories, many with equal times', async (t) => {
  const operation = (timeMax: number) =>
    fc
      .record({
        client: fc.constantFrom('a', 'b'),
        op: fc.constantFrom('put' as const, 'get' as const, 'cas' as const),
        key: timeMax === 0 ? fc.constantFrom('k', 'y') : fc.constantFrom('k', 'k', 'k', 'y'),
        from: fc.constantFrom(null, 1, 2),
        value: fc.constantFrom(null, 1, 2),
        ok: fc.constantFrom(true, true, true, false, null),
        invokeUs: fc.integer({ min: 0, max: timeMax }),
        lengthUs: fc.integer({ min: 0, max: timeMax }),
      })
      .map(({ op, from, ok, invokeUs, lengthUs, ...rest }): Operation => {
        return { ...rest, op, ...(op === 'cas' && { from }), ok, invokeUs, returnUs: ok === null ? null : invokeUs + lengthUs }
      })
  const histories = fc.constantFrom(0, 1, 2, 6).chain((timeMax) => fc.array(operation(timeMax), { maxLength: 6 }))
  const counts = { linearizable: 0, violated: 0 }
  await fc.assert(
    fc.property(histories, (history) => {
      const expected = hasOrder(history, {}) ? 'linearizable' : 'violated'
      counts[expected]++
      const calls = history.map((each) =>
        each.op === 'cas' && each.ok === false
          ? { ...each, ok: true, result: false }
          : { ...each, result: each.op === 'get' ? each.value : true },
      )
      return checkHistory(history).outcome === expected && checkHistory(calls, { model: registerModel }).outcome === expected
    }),
    { numRuns: Number(process.env.SKEIN_HISTORIES ?? 5_000) },
  )
  t.ok(Math.min(counts.linearizable, counts.violated) > 1_000, `both answers were met: ${JSON.stringify(counts)}`)
})

const registerModel = {
  initial: null as Value,
  step: (state: Value, { op, from, value }: Operation) =>
    op === 'get'
      ? { state, result: state }
      : op === 'put' || from === state
        ? { state: value, result: true }
        : { state, result: false },
}

/**
 * The brute-force checker. Tries every order of the remaining operations, with and without those whose outcome is unknown.
 * `values` has each register's current value.
 */
function hasOrder(left: readonly Operation[], values: Readonly<Record<string, Value>>): boolean {
  const due = left.filter(({ ok, op }) => ok === true || (ok === false && op === 'cas'))
  const precedes = (a: Operation, b: Operation): boolean => {
    if (a === b || a.returnUs !== b.invokeUs) return (a.returnUs as number) < b.invokeUs
    return a.client === b.client && (a.invokeUs !== b.returnUs || left.indexOf(a) < left.indexOf(b))
  }
  if (due.length === 0) return true
  return left.some((next) => {
    if (due.some((other) => precedes(other, next))) return false
    const rest = left.filter((other) => other !== next)
    const { op, key, ok, from, value } = next
    const holds = values[key] ?? null
    if (op === 'get') return ok === true && value === holds && hasOrder(rest, values)
    if (op === 'cas' && ok === false) return from !== holds && hasOrder(rest, values)
    if (ok === false || (op === 'cas' && from !== holds)) return false
    return hasOrder(rest, { ...values, [key]: value })
  })
}

t.test('a history of many keys on a coarse clock is decided', async (t) => {
  const coarse = (timeUs: number): number => Math.floor(timeUs / 10)
  for (let seed = 0; seed < 10; seed++) {
    const history = recordRegister(seed, 6, 1_000, 'unique', 5).map((each) => ({
      ...each,
      invokeUs: coarse(each.invokeUs),
      returnUs: each.returnUs && coarse(each.returnUs),
    }))
    t.equal(checkHistory(history).outcome, 'linearizable')
  }
})

t.test('ten thousand operations on ten keys take few steps', async (t) => {
  const verdict = checkHistory(recordRegister(7, 12, 10_000, 'unique', 10))
  t.equal(verdict.outcome, 'linearizable')
  t.ok(verdict.states < 50_000, `about one step per operation: ${verdict.states}`)
})

t.test('a search that exceeds statesMax is undecided', async (t) => {
  // Eleven writes at once, and reads after them that no order explains.
  const writes = Array.from({ length: 11 }, (_, at) => put(`w${at}`, at, [0, 10]))
  const reads = [get('r', 3, [11, 12]), get('r', 4, [13, 14])]
  t.match(checkHistory([...writes, ...reads], { statesMax: 100 }), { outcome: 'undecided', keys: ['k'] })
  t.equal(checkHistory([...writes, ...reads]).outcome, 'violated', 'the default limit is enough to decide it')
})
