/** The warnings of a plan, a deploy or a rollback. */

import type { Workflow } from '../../../control/client/workflow.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { Note } from '../../../model/stacks/note.js'
import { admitInterruptions } from '../../../model/tasks/interruptions.js'
import { originOf } from '../compose/load-from.js'
import { warnOfUnnamedVolumes } from '../mode/unnamed-volumes.js'
import { dataLinesOfRemoval } from '../remove/remove.js'
import type { RoutingHint } from '../routing/hints.js'
import { storageWarnings } from '../storage-warnings.js'
import { retiredDataWarnings } from './empty-data.js'
import type { PreparedDeploy } from './prepare.js'

/** Emits what is known before the first write. */
export async function emitDeployRemarks(flow: Workflow, prepared: PreparedDeploy): Promise<void> {
  for (const remark of prepared.remarks) flow.emit(remark)
  const written = [...prepared.services.create, ...prepared.services.update.map(({ spec }) => spec)]
  for (const text of written.flatMap(storageWarnings)) flow.warn('volume', text)
  for (const text of prepared.sharedVolumes) flow.warn('volume', text)
  for (const text of await dataLinesOfRemoval(flow, prepared.services.remove)) flow.warn('volume', text)
  for (const text of await retiredDataWarnings(flow, prepared)) flow.warn('volume', text)
  for (const text of [...prepared.secrets.warnings, ...prepared.configs.warnings]) flow.warn('rollout', text)
  await warnOfUnnamedVolumes(flow, prepared)
  await checkInterruptions(flow, prepared)
}

/** Emits the hints about containers' addresses being unreachable across nodes, unless the cluster has only one node. */
export async function suggestRouting(flow: Workflow, hints: readonly RoutingHint[]): Promise<void> {
  if (hints.length === 0 || (await flow.cluster.nodes.list(flow.call)).items.length < 2) return
  for (const { isNew: _, ...remark } of hints) flow.emit(remark)
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if a service that asks for start-first would be interrupted */
export async function checkInterruptions(flow: Workflow, prepared: PreparedDeploy): Promise<void> {
  const texts = await admitInterruptions(prepared.services.update, (specs) => flow.cluster.services.planAll(specs, flow.call), {
    isRollback: prepared.rollbackTo !== undefined,
  })
  for (const text of texts) flow.warn('placement', text)
}

/**
 * The loader's warnings, plus those that the call has emitted. An emitted warning gets the file location of the first service
 * that it names.
 */
export function warningsSoFar(
  flow: Workflow,
  stack: Pick<Stack, 'warnings'> & Partial<Pick<Stack, 'services'>>,
): readonly Note[] {
  const [origin, names] = [originOf(stack), new Set(stack.services?.map(({ name }) => name))]
  const emitted = flow.warnings.map(({ about, text, details = [] }): Note => {
    const name = text.match(/[\w-]+/g)?.find((word) => names.has(word))
    const location = name === undefined ? undefined : origin?.locationOf({ kind: 'service', name, path: '' })
    return { path: '', line: 1, ...location, about, why: [text, ...details].join('\n') }
  })
  return [...stack.warnings, ...emitted]
}
