/** The checker's default subject: each key is a register with `put`, `get` and compare-and-set. Its state is its value as JSON. */
import { checkedOperation, type Operation, type Value } from './history.js'
import { searchRegister } from './register-search.js'
import type { Subject } from './subject.js'
import { seconds } from './witness.js'

export const register: Subject<Operation> = {
  behaviour: {
    initial: 'null',
    next(state, { op, ok, from = null, value }) {
      if (op === 'get') return JSON.stringify(value) === state ? state : undefined
      const isMatch = op === 'put' || JSON.stringify(from) === state
      if (ok === false) return isMatch ? undefined : state
      return isMatch ? JSON.stringify(value) : undefined
    },
  },

  /** A caller may omit `client`, and use undefined for fields that are null or unused. */
  read(input, bad) {
    const { client = '', op, ok, from, value, returnUs } = input as Operation
    const isUnread = op === 'get' && value === undefined && (ok !== true || 'value' in input)
    const normalised = {
      ...input,
      client,
      from: op === 'cas' ? (from ?? ('from' in input ? null : undefined)) : undefined,
      value: isUnread ? null : value,
      returnUs: ok === null ? (returnUs ?? null) : returnUs,
    }
    return { ...input, ...checkedOperation(normalised, bad) }
  },

  matters: ({ op, ok, refused }) => ok === true || (ok === null ? op !== 'get' : op === 'cas' && refused === undefined),

  search: searchRegister,

  impossible(calls) {
    const written = new Set([null, ...calls.filter(mayHaveWritten).map(({ value }) => value)])
    return calls.find((call) => call.ok === true && call.op !== 'put' && !written.has(neededBy(call)))
  },

  describe({ op, from, value, ok, refused }) {
    const outcome =
      ok !== false ? '' : refused === undefined && op === 'cas' ? ' (did not match)' : ` (refused: ${refused ?? 'no reason'})`
    if (op === 'get') return `get${ok === true ? ` → ${JSON.stringify(value)}` : outcome}`
    return `${op === 'put' ? 'put' : `cas ${JSON.stringify(from)} →`} ${JSON.stringify(value)}${outcome}`
  },

  describeState: (state) => state,

  explain(call, _state, calls) {
    if (call.ok === false) return `it says that the key did not hold ${JSON.stringify(call.from)}, but it does`
    const needed = neededBy(call)
    const writers = calls.filter((other) => mayHaveWritten(other) && other.value === needed)
    const message = `it needs ${JSON.stringify(needed)}, `
    if (writers.length === 0) return message + (needed === null ? 'the state before any write' : 'which nobody has written')
    return `${message}written by ${writers.map((writer) => `client ${writer.client} at ${seconds(writer.invokeUs)}`).join(' and ')}`
  },
}

function mayHaveWritten({ op, ok }: Operation): boolean {
  return op !== 'get' && ok !== false
}

/** The value that a `get` or a successful `cas` has found. */
function neededBy({ op, value, from = null }: Operation): Value {
  return op === 'get' ? value : from
}
