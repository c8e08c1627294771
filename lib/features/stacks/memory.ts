/**
 * Client calls for a stack's "memory": what the cluster retains between deploys, such as the specs of removed services, and the
 * images last used, pulled or built.
 */

import { isSkeinError, SkeinError } from '../../base/errors.js'
import type { Workflow } from '../../control/client/workflow.js'
import type { ServiceSpec } from '../../model/spec/service.js'

export async function readMemory({ calls, call, name }: Pick<Workflow, 'calls' | 'call' | 'name'>, stack: string) {
  return await calls.call('stacks.memory', { stack }, call, { name }).catch(rejectOnWorker)
}

/** Reading the memory is a deploy's first call that a worker's credentials do not allow. */
function rejectOnWorker(cause: unknown): never {
  if (!isSkeinError(cause, 'ERR_SKEIN_FORBIDDEN') || !['app', 'worker'].includes(cause.detail.role)) throw cause
  const message =
    "a worker cannot manage stacks; run this on a manager, such as the first server, or connect with a manager's join string; to run a service on this node, set `deploy.placement` in the file"
  throw new SkeinError('ERR_SKEIN_FORBIDDEN', message, cause.detail, { cause })
}

/** Ignores the deploy's signal and deadline, because the build has moved the tag already. */
export async function recordBuild({ calls, name }: Workflow, stack: string, service: string, image: string): Promise<void> {
  await calls.call('stacks.recordBuild', { stack, service, image }, {}, { name }).catch((error: unknown) => {
    const isTooOld = isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.reason === 'upgrade-required'
    // Below feature level 11, only a release records its builds.
    if (!isTooOld && !isSkeinError(error, 'ERR_SKEIN_UNKNOWN_METHOD')) throw error
  })
}

/** Records the images of `specs` for the stack's next deploy, and drops those recorded for the services named in `forget`. */
export async function prepareImages(
  { calls, call, name }: Workflow,
  stack: string,
  { specs = [], forget = [] }: { readonly specs?: ServiceSpec[]; readonly forget?: string[] },
): Promise<void> {
  if (specs.length + forget.length > 0) await calls.call('stacks.prepareImages', { stack, specs, forget }, call, { name })
}
