/** Shared by the files of verbs: the type of their handlers, and write access to the store. */

import type { CallHead } from '../../contract/call.js'
import type { ControlVerbs, Verb } from '../../contract/control.js'
import type { Op } from '../../store/command.js'
import { refusalOf } from '../../store/index.js'
import type { Store } from '../../store/store.js'

export type Handlers<Verbs extends Verb> = {
  readonly [V in Verbs]: (params: ControlVerbs[V][0], head: CallHead) => Promise<ControlVerbs[V][1]>
}

export interface Writer {
  /** Replicates the operations as one command and returns its version. */
  submit(ops: readonly Op[], head: CallHead): Promise<number>
  /** Runs `act` unless this request was already executed. A retried removal would otherwise fail to find its object. */
  once(head: CallHead, act: () => Promise<unknown>): Promise<null>
}

export function writerOf(store: Store): Writer {
  return {
    submit: (ops, { requestId, by = 'client', who, deadlineMs, signal }) =>
      store.submit(ops, { requestId, by, who, deadlineMs, signal }).then(({ version }) => version),
    async once(head, act) {
      const outcome = store.view().outcomeOf(head.requestId)
      if (outcome?.ok === false) throw refusalOf(outcome)
      if (outcome === undefined) await act()
      return null
    },
  }
}
