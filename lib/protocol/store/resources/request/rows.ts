/**
 * Defines the store's ring buffer of recent command outcomes, so that a retried request returns its first outcome and is not
 * applied twice. A fingerprint identifies a request's method and target, which detects an id that is reused for another call. A
 * row with `isRun` covers a batch of small writes with consecutive ids.
 */

import { anything, array, boolean, integer, natural, string } from '../../../../base/wire/decode.js'
import { type NumberedId, numberedId, readNumberedId } from '../../../../model/apps/numbered-id.js'
import type { CommandOutcome } from '../../../../model/command.js'
import { counts, type Form, fields, maybe, plain, text } from '../../forms.js'
import { defineResource, kindOfRow, type RowOf } from '../../resource.js'
import { addTo } from '../task/task-counts.js'
import { type AppliedRequest, RunIndex } from './runs.js'

/** The number of recent outcomes kept. A retry within this many commands is not applied twice. */
export const requestsRetained = 32_768

const outcomeForm: Form<CommandOutcome> = {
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

/** The first two fields are always encoded. The others are omitted if they are unset. */
const requestForm = fields<AppliedRequest>(
  {
    id: text,
    outcome: outcomeForm,
    fingerprints: maybe(counts),
    isRun: maybe(plain(boolean)),
    results: maybe(plain(array(integer))),
  },
  2,
)

export const requests = defineResource({
  /** Key: the position in a ring. See `Counters.requests`. */
  kinds: { request: kindOfRow({ code: 8, key: natural, form: requestForm, backup: 'dropped', isFlat: true }) },
  open() {
    const ring: (AppliedRequest | undefined)[] = []
    const byId = new Map<string, AppliedRequest>()
    const runs = new RunIndex()
    /** The number of rows in `byId` for each prefix of numbered ids. */
    const singles = new Map<string, number>()
    const index = (request: AppliedRequest, by: 1 | -1): void => {
      if (by === 1) byId.set(request.id, request)
      else byId.delete(request.id)
      const numbered = readNumberedId(request.id)
      if (numbered !== undefined) addTo(singles, numbered.prefix, by)
    }
    return {
      tables: {
        request: {
          get: (position) => ring[position],
          put(position, request) {
            const was = ring[position]
            if (was?.isRun) runs.delete(was)
            else if (was !== undefined) index(was, -1)
            if (request?.isRun) runs.add(request)
            else if (request !== undefined) index(request, 1)
            ring[position] = request
          },
          rows: () => requestRows(ring.slice(0, requestsRetained)),
        },
      },
      view: {
        /** The outcome of this request, if its id is among the last `requestsRetained`. A rejection if another request used the id. */
        outcomeOf(requestId: string, fingerprints?: readonly number[]): CommandOutcome | undefined {
          const first = byId.get(requestId) ?? runs.find(requestId)
          return first === undefined || isRetryOf(first, fingerprints?.[0]) ? first?.outcome : reusedId(requestId)
        },
        /** Whether one of `count` consecutive ids has an outcome. */
        knowsAnyRequest(first: NumberedId, count: number): boolean {
          if (singles.has(first.prefix))
            for (let at = 0; at < count; at++) if (byId.has(numberedId(first.prefix, first.number + at))) return true
          return runs.overlap(first, count)
        },
        hasRequestAt: (position: number): boolean => ring[position] !== undefined,
      },
    }
  },
})

/** A request from before level 7 has no fingerprint. Its retry may come after the upgrade, so the id alone decides. */
function isRetryOf({ fingerprints }: AppliedRequest, fingerprint: number | undefined): boolean {
  return fingerprints === undefined || fingerprint === undefined || fingerprints.includes(fingerprint)
}

function reusedId(requestId: string): CommandOutcome {
  const message = 'this requestId belongs to a different call, with another method or target; nothing was changed; use a new id'
  return { ok: false, code: 'ERR_SKEIN_INVALID_OPTION', message, detail: { option: 'requestId', got: requestId } }
}

function* requestRows(ring: readonly (AppliedRequest | undefined)[]): Generator<RowOf<'request', number, AppliedRequest>> {
  for (let key = 0; key < ring.length; key++) {
    const record = ring[key]
    if (record !== undefined) yield { kind: 'request', key, record }
  }
}
