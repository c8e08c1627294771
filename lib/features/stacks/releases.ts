/** The calls about releases that `cluster.stacks` is made of. They are not public themselves. */
import { isSkeinError } from '../../base/errors.js'
import type { Calls } from '../../control/client/calls.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Params } from '../../protocol/contract/control.js'

export function releasesOver({ call }: Calls) {
  return {
    history: (stack: string, o?: Call) => call('stacks.history', { stack }, o),
    target: (params: Params<'releases.target'>, o: Call) => call('releases.target', params, o, { name: 'stacks.rollback' }),
    enter: (o: Call) => call('releases.enter', {}, o, { name: 'stacks.deploy' }),
    leave: (params: Params<'releases.leave'>, o: Call) => call('releases.leave', params, o, { name: 'stacks.deploy' }),
    begin: (params: Params<'releases.begin'>, o: Call) => call('releases.begin', params, o, { name: 'stacks.deploy' }),
    report: (params: Params<'releases.report'>, o: Call) => call('releases.report', params, o),
    forget: (stack: string, o: Call) => call('releases.forget', { stack }, o),
  }
}

/** For a `catch`: a stack is deployed and removed all the same where the cluster is too old to keep releases. */
export function withoutHistory(error: unknown): undefined {
  if (isSkeinError(error, 'ERR_SKEIN_UNKNOWN_METHOD')) return undefined
  if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === 'level') return undefined
  throw error
}
