/**
 * Submits the RPC handlers' writes as Raft commands. A write that belongs to a stack deploy also carries the deploy's `place`,
 * its position in the order of deploys. That acts as a fencing token: the store rejects the write if a later deploy has overtaken
 * this one.
 */

import { inNamespace } from '../../../model/tenants/namespace.js'
import type { Op } from '../../../protocol/store/command.js'
import type { Store } from '../../../protocol/store/store.js'
import { rejectionOf } from '../../../protocol/store/store.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { CallContext } from './handlers.js'

export interface CommandWriter {
  /** Replicates the operations as one command and returns its version. */
  submit(ops: readonly Op[], context: CallContext): Promise<number>
  /** Runs `action` unless this request was already executed. A retried removal would otherwise fail to find its object. */
  once(context: CallContext, action: () => Promise<unknown>): Promise<null>
}

export function writerOf(store: Store): CommandWriter {
  return {
    submit: (ops, context) =>
      store.submit(fenced(store.view(), ops, context), submissionOf(context)).then(({ version }) => version),
    async once(context, action) {
      const outcome = store.view().outcomeOf(context.requestId, context.fingerprints)
      if (outcome?.ok === false) throw rejectionOf(outcome)
      if (outcome === undefined) await action()
      return null
    },
  }
}

/** The log records the node that a caller acts as, and the caller's name for events. */
export function submissionOf({ principal, requestId, fingerprints, deadlineMs, signal, audit }: CallContext) {
  return { requestId, fingerprints, by: principal.node ?? 'client', who: principal.name, deadlineMs, signal, audit }
}

export function callerName(view: StoreView, { principal: { name = '' } }: CallContext): string {
  return view.node(name)?.name ?? name
}

/** A label may hold any text, but no deploy has a stack with a longer name. */
const stackCharsMax = 256

/** Records, for deploy fencing, a write to a stack that has no `place`. */
export function stackOps(
  view: StoreView,
  op: Extract<Op['op'], `stack.${string}`>,
  stack: string | undefined,
  context: CallContext,
): readonly Op[] {
  if (stack === undefined || stack.length > stackCharsMax) return []
  return [{ op, stack, ...inNamespace(context.namespace), by: callerName(view, context) }]
}

/**
 * Exempts from fencing a write that changes nothing. A deploy that was overtaken may still find that the stack matches its files.
 */
export function withoutDeployFence({ deploy: _, ...context }: CallContext): CallContext {
  return context
}

/** Adds the fencing of the call's deploy, if it has one. */
export function fenced(view: StoreView, ops: readonly Op[], context: CallContext): readonly Op[] {
  if (context.deploy === undefined) return ops
  if (!('place' in context.deploy))
    return [...stackOps(view, `stack.${context.deploy.kind}`, context.deploy.stack, context), ...ops]
  const { stack, place, release, handover } = context.deploy
  const of = { stack, ...inNamespace(context.namespace), ...(release !== undefined && { release }) }
  return [
    { op: 'deploy.write', ...of, ...(handover && { handover }), place, by: callerName(view, context) },
    ...(context.amend?.(ops, context.requestId) ?? ops),
  ]
}
