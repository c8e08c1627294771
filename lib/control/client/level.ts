/**
 * The client's `cluster.level` API. The feature level rises once all managers are upgraded. `hold` pins the current level with a
 * label on the managers, and `release` removes that label.
 */

import { findLevel, holdLabel } from '../../model/level.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { Level, LevelStatus } from '../../protocol/contract/level.js'
import type { ClientDeps } from './calls.js'
import { Workflow } from './workflow.js'

export function levelOver(deps: ClientDeps): Level {
  const showAfter =
    (name: string, change?: (flow: Workflow) => Promise<void>): Level['show'] =>
    async (o) => {
      // Called only to validate the options.
      headOf(name, o)
      // A workflow gives the following calls one shared deadline and signal, as `flow.call`.
      const flow = new Workflow(deps, name, o)
      await change?.(flow)
      return await show(flow)
    }
  return {
    show: showAfter('level.show'),
    hold: showAfter('level.hold', async (flow) =>
      labelManagers(flow, String((await flow.cluster.clusterStatus(flow.call)).level ?? 1)),
    ),
    release: showAfter('level.release', (flow) => labelManagers(flow, null)),
  }
}

async function show(flow: Workflow): Promise<LevelStatus> {
  const { level = 1 } = await flow.cluster.clusterStatus(flow.call)
  const { items, stale } = await flow.cluster.nodes.list(flow.call)
  const levelCheck = findLevel({ level }, items)
  return { level, waitsFor: levelCheck.type === 'stay' ? levelCheck.because : [], ...(stale && { stale }) }
}

/** Labels every manager, so that a hold survives the removal of any one of them. */
async function labelManagers(flow: Workflow, value: string | null): Promise<void> {
  const { nodes } = flow.cluster
  for (const { id, role, labels } of (await nodes.list(flow.call)).items)
    if (role === 'manager' && (labels[holdLabel] ?? null) !== value) await nodes.label(id, { [holdLabel]: value }, flow.call)
}
