/** The outcomes of recent commands, so that a retry is not applied twice. */

import { anything, array, integer, natural, string } from '../../../../base/wire/decode.js'
import type { Outcome } from '../../../../model/command.js'
import { type Form, fields, text } from '../../forms.js'
import { kindOfRow, noun, type RowOf } from '../../noun.js'

/** The number of recent outcomes kept. A retry within this many commands is not applied twice. */
export const requestsKept = 32_768

/** A recently applied command and its outcome. */
export interface AnsweredRequest {
  readonly id: string
  readonly outcome: Outcome
}

const outcomeForm: Form<Outcome> = {
  pack: (outcome) => {
    if (!outcome.ok) return [outcome.code, outcome.message, outcome.detail ?? null]
    return outcome.result === undefined ? [outcome.version] : [outcome.version, outcome.result]
  },
  unpack: (value, path) => {
    const parts = array(anything)(value, path)
    if (parts.length === 1) return { ok: true, version: natural(parts[0], path) }
    if (parts.length === 2) return { ok: true, version: natural(parts[0], path), result: integer(parts[1], path) }
    return { ok: false, code: string(parts[0], path), message: string(parts[1], path), detail: parts[2] }
  },
}

const requestForm = fields<AnsweredRequest>({ id: text, outcome: outcomeForm })

export const requests = noun({
  /** Key: the position in a ring. See `Counters.requests`. */
  kinds: { request: kindOfRow({ code: 8, key: natural, form: requestForm, backup: 'dropped' }) },
  open() {
    const ring: (AnsweredRequest | undefined)[] = []
    const outcomes = new Map<string, Outcome>()
    return {
      tables: {
        request: {
          get: (place) => ring[place],
          put(place, request) {
            const was = ring[place]
            if (was !== undefined) outcomes.delete(was.id)
            if (request !== undefined) outcomes.set(request.id, request.outcome)
            ring[place] = request
          },
          rows: () => requestRows(ring.slice(0, requestsKept)),
        },
      },
      view: {
        /** The outcome of this request, if it is among the last `requestsKept`. */
        outcomeOf: (requestId: string) => outcomes.get(requestId),
      },
    }
  },
})

function* requestRows(ring: readonly (AnsweredRequest | undefined)[]): Generator<RowOf<'request', number, AnsweredRequest>> {
  for (let key = 0; key < ring.length; key++) {
    const record = ring[key]
    if (record !== undefined) yield { kind: 'request', key, record }
  }
}
