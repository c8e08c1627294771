/** The handlers' write access to the store. */

import { inNamespace } from '../../model/namespace.js'
import type { Op } from '../../store/command.js'
import { refusalOf } from '../../store/index.js'
import type { Store } from '../../store/store.js'
import type { View } from '../../store/view.js'
import type { CallContext } from './handlers.js'

export interface Writer {
  /** Replicates the operations as one command and returns its version. */
  submit(ops: readonly Op[], context: CallContext): Promise<number>
  /** Runs `act` unless this request was already executed. A retried removal would otherwise fail to find its object. */
  once(context: CallContext, act: () => Promise<unknown>): Promise<null>
}

export function writerOf(store: Store): Writer {
  return {
    submit: (ops, context) =>
      store.submit(fenced(store.view(), ops, context), submissionOf(context)).then(({ version }) => version),
    async once(context, act) {
      const outcome = store.view().outcomeOf(context.requestId)
      if (outcome?.ok === false) throw refusalOf(outcome)
      if (outcome === undefined) await act()
      return null
    },
  }
}

/** The log records the node that a caller acts as, and the caller's name for events. */
export function submissionOf({ principal, requestId, deadlineMs, signal, audit }: CallContext) {
  return { requestId, by: principal.node ?? 'client', who: principal.name, deadlineMs, signal, audit }
}

export function callerName(view: View, { principal: { name = '' } }: CallContext): string {
  return view.node(name)?.name ?? name
}

function fenced(view: View, ops: readonly Op[], context: CallContext): readonly Op[] {
  if (context.deploy === undefined) return ops
  const { stack, place, release, handover } = context.deploy
  const of = { stack, ...inNamespace(context.namespace), ...(release !== undefined && { release }) }
  return [{ op: 'deploy.write', ...of, ...(handover && { handover }), place, by: callerName(view, context) }, ...ops]
}
