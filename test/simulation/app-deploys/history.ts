/** What the app's instances saw of their writes and reads of one key, in one cluster. */
import assert from 'node:assert/strict'
import { checkHistory } from '../../../lib/lab/sim/linearizability/check.js'
import type { Operation } from '../../../lib/lab/sim/linearizability/history.js'

export class History {
  readonly #operations: Operation[] = []
  /** Orders the calls and returns of one simulated millisecond. */
  #step = 0

  /** Records a call with an unknown outcome. Returns the function that completes it. A write's value is its position here. */
  begin(op: 'put' | 'get'): { readonly id: number; end(value: number | null): void } {
    const id = this.#operations.length
    const call = { client: id, op, key: 'key', invokeUs: ++this.#step }
    this.#operations.push({ ...call, value: op === 'put' ? id : null, ok: null, returnUs: null })
    const end = (value: number | null): void => {
      this.#operations[id] = { ...call, value, ok: true, returnUs: ++this.#step }
    }
    return { id, end }
  }

  assertLinearizable(): void {
    // A call without a response matters only if its value was read.
    const read = new Set(this.#operations.flatMap(({ op, value }) => (op === 'get' ? [value] : [])))
    const verdict = checkHistory(this.#operations.filter(({ ok, op, value }) => ok || (op === 'put' && read.has(value))))
    assert.equal(verdict.outcome, 'linearizable', 'the history is not linearizable')
  }
}
