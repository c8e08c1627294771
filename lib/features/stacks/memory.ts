/**
 * Client calls for a stack's "memory": what the cluster retains between deploys, such as the specs of removed services, and the
 * images last used, pulled or built.
 */

import { isSkeinError, SkeinError } from '../../base/errors.js'
import type { Workflow } from '../../control/client/workflow.js'
import { levelFor } from '../../model/capabilities.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { StackMemory } from '../../protocol/contract/data/stack-memory.js'
import { isBelowLevel } from './deploy/read-site.js'
import { withoutHistory } from './releases.js'

const nothing: StackMemory = { removed: [], images: [], templates: [] }

/** Returns an empty record if the managers are too old to keep one (below feature level 8). */
export async function readMemory({ calls, call, name }: Pick<Workflow, 'calls' | 'call' | 'name'>, stack: string) {
  return (await calls.call('stacks.memory', { stack }, call, { name }).catch(withoutHistory).catch(rejectOnWorker)) ?? nothing
}

/** Reading the memory is a deploy's first call that a worker's credentials do not allow. */
function rejectOnWorker(cause: unknown): never {
  if (!isSkeinError(cause, 'ERR_SKEIN_FORBIDDEN') || !['app', 'worker'].includes(cause.detail.role)) throw cause
  const message =
    "a worker cannot manage stacks; run this on a manager, such as the first server, or connect with a manager's join string; to run a service on this node, set `deploy.placement` in the file"
  throw new SkeinError('ERR_SKEIN_FORBIDDEN', message, cause.detail, { cause })
}

/** Records the images of `specs` for the stack's next deploy, and drops those recorded for the services named in `forget`. */
export async function prepareImages(
  { calls, call, name }: Workflow,
  stack: string,
  { specs = [], forget = [] }: { readonly specs?: ServiceSpec[]; readonly forget?: string[] },
): Promise<void> {
  if (specs.length + forget.length > 0) await calls.call('stacks.prepareImages', { stack, specs, forget }, call, { name })
}

/** @param what The feature that needs the memory. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export async function rejectWithoutMemory(flow: Workflow, what: string): Promise<void> {
  if (!(await isBelowLevel(flow, 'retainedServices'))) return
  const message = `${what} needs feature level ${levelFor('retainedServices')}; upgrade the managers (skein level show); nothing was changed`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'level', reason: 'upgrade-required' })
}
