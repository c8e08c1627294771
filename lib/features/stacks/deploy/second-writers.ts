/**
 * Protects data from a "second writer": a service that gets a volume while another still writes to it. That happens after a rename
 * without `--prune`, or if the old service cannot be updated first.
 */
import { SkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import type { ReleasePlanner } from '../../../model/stacks/release-planner.js'
import type { SecondWriter } from './orphaned-writers.js'

/**
 * Resolves with a warning for each second writer that is allowed.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION for one that is not
 */
export async function admitSecondWriters(
  flow: Workflow,
  writers: readonly SecondWriter[],
  { shareVolumes = false }: { readonly shareVolumes?: boolean | undefined },
): Promise<readonly string[]> {
  const warnings: string[] = []
  for (const { spec, old, shared, decision } of writers) {
    const message = `${spec.name} and ${old.name}, which the files no longer name, would both write to ${shared.join(', ')}; deploy with --prune to replace ${old.name} (--remove-orphans in skein compose), or keep it in the files to share the data`
    if (!shareVolumes && (decision === 'reject' || (decision === 'if-database' && (await holdsDatabase(flow, shared))))) {
      const rejection = `${message}; skein deploy --share-volumes allows both; nothing was changed`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', rejection, { what: 'volume', reason: 'in-use' })
    }
    warnings.push(message)
  }
  return warnings
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function rejectEarlyWriters(planner: ReleasePlanner): void {
  for (const step of planner.steps()) {
    if (step.type !== 'warning' || step.about !== 'volume') continue
    const message = `${step.text}; skein deploy --share-volumes allows both; nothing was changed`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume', reason: 'in-use' })
  }
}

function holdsDatabase({ calls, call }: Workflow, names: readonly string[]): Promise<boolean> {
  return calls.call('volumes.holdDatabase', { names: [...names] }, call)
}
