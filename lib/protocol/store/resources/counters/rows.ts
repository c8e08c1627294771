/**
 * The replicated store's single record of counters: the next task handle (a task's numeric id), the position in the ring buffer
 * of recent requests, and the base of fencing tokens.
 */

import { string } from '../../../../base/wire/decode.js'
import { unchanged } from '../../backup-rule.js'
import { count, openFields } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

export interface StoreCounters {
  /** Handle of the next task; never reused. */
  readonly nextHandle: number
  /** The number of outcomes recorded so far. The next outcome goes to ring position `requests mod requestsRetained`. */
  readonly requests: number
  /**
   * Added to the log index to make a lock's fencing token. Absent until a recovery or a restore, which raises it above any token
   * that lost entries may have issued. See `protocol/store/fences`.
   */
  readonly fenceBase?: number
}

const initialCounters: StoreCounters = Object.freeze({ nextHandle: 1, requests: 0 })

/** Runs for every command. Not a spread, which is several times slower on a frozen object. */
export function withRequest({ nextHandle, requests: before, fenceBase }: StoreCounters): StoreCounters {
  const requests = before + 1
  return fenceBase === undefined ? { nextHandle, requests } : { nextHandle, requests, fenceBase }
}

/** `code` identifies the row on disk, and `form` serialises it. A backup keeps only `fenceBase`, and resets the other counters. */
export const counters = defineResource({
  kinds: {
    counters: kindOfRow({
      code: 0,
      key: string,
      form: openFields<StoreCounters>({ nextHandle: count, requests: count }),
      backup: {
        save: (record) => (record.fenceBase === undefined ? undefined : { ...record, ...initialCounters }),
        restore: unchanged,
      },
      isFlat: true,
    }),
  },
  open() {
    let record = initialCounters
    return {
      tables: {
        counters: {
          get: () => record,
          put(_key, now = initialCounters) {
            record = now
          },
          rows: (kind) => [{ kind, key: '', record }],
        },
      },
      view: {
        get counters() {
          return record
        },
      },
    }
  },
})
