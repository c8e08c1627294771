import type { Behaviour, SearchResult } from './search.js'
import type { TimedCall } from './timeline.js'

/** The kind of object that a history is checked against: a register, or the caller's model. */
export interface Subject<Call extends TimedCall> {
  readonly behaviour: Behaviour<Call>
  /** Validates a record, and fills in its defaults. @param bad Makes the error for a field. */
  read(input: object, bad: (field: string, expected: string, got: unknown) => Error): Call
  /** False for a call that changed nothing and saw nothing. */
  matters(call: Call): boolean
  search(calls: readonly Call[], statesMax: number): SearchResult<Call>
  /** A call that fits no order at all, if one can be found without a search. */
  impossible?(calls: readonly Call[]): Call | undefined
  /** Such as `put 1`. */
  describe(call: Call): string
  /** Completes "Now the key holds". */
  describeState(state: string): string
  /** Why a call does not fit a state. @param calls All calls on its key. */
  explain(call: Call, state: string, calls: readonly Call[]): string
}
