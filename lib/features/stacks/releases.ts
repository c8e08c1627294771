/**
 * Internal client wrappers for the RPC methods about releases, on which `cluster.stacks` is built. A release is the cluster's
 * record of one deploy of a stack.
 */
import { createHash } from 'node:crypto'
import type { ClientCalls } from '../../control/client/calls.js'
import type { Call } from '../../protocol/contract/call.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { MethodParams } from '../../protocol/contract/control.js'

/** Where `name` is given, errors name that public method instead of the internal one. */
export function releasesOver({ call }: ClientCalls) {
  return {
    history: (stack: string, o?: Call) => call('stacks.history', { stack }, o),
    // Finds the release that a rollback restores.
    target: (params: MethodParams<'releases.target'>, o: Call) => call('releases.target', params, o, { name: 'stacks.rollback' }),
    // Takes the sequence number that orders this deploy against concurrent ones.
    enter: (o: Call) => call('releases.enter', {}, o, { name: 'stacks.deploy' }),
    // Checks that no other deploy has written meanwhile, and can record a success without changes.
    leave: (params: MethodParams<'releases.leave'>, o: Call) => call('releases.leave', params, o, { name: 'stacks.deploy' }),
    // Opens a release in the stack's history.
    begin: (params: MethodParams<'releases.begin'>, o: Call) => call('releases.begin', params, o, { name: 'stacks.deploy' }),
    // Records a release's stage or outcome.
    report: (params: MethodParams<'releases.report'>, o: Call) => call('releases.report', params, o),
    // Registers a new stack before its builds and uploads, so that a removal can find it.
    announce: (params: MethodParams<'releases.announce'>, o: Call) =>
      call('releases.announce', params, o, { name: 'stacks.deploy' }),
    // Stores specs that do not fit in the submission.
    stage: (params: MethodParams<'releases.stage'>, o: Call) => call('releases.stage', params, o, { name: 'stacks.deploy' }),
    // Hands the release to the leader for execution.
    submit: (params: MethodParams<'releases.submit'>, o: Call) => call('releases.submit', params, o, { name: 'stacks.deploy' }),
    warn: (params: MethodParams<'releases.warn'>, o: Call) => call('releases.warn', params, o),
    cancel: (params: MethodParams<'releases.cancel'>, o: Call) => call('releases.cancel', params, o),
    read: (params: MethodParams<'releases.read'>, o: Call) => call('releases.read', params, o, { name: 'stacks.follow' }),
    // Tells a retried rollback or removal what its first attempt did.
    recall: (params: MethodParams<'releases.recall'>, o: Call) => call('releases.recall', params, o),
    // Begins a removal after which the cluster remembers the stack's specs.
    down: (params: MethodParams<'stacks.down'>, o: Call) => call('stacks.down', params, o, { name: 'stacks.remove' }),
    // Begins a removal that deletes the stack's history.
    forget: (stack: string, o: Call) => call('releases.forget', { stack }, o),
  }
}

/** Identifies a call by its method, its target and the caller's request id. Undefined without that id. */
export function requestOf(method: string, o: Call | undefined, ...target: readonly unknown[]): string | undefined {
  if (o?.requestId === undefined) return undefined
  const { requestId } = headOf(method, { requestId: o.requestId })
  return createHash('sha256')
    .update(JSON.stringify([method, requestId, target]))
    .digest('base64url')
    .slice(0, 27)
}
