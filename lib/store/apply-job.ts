/** Applies the leader's records of jobs. They leave a service's `version` alone, because the user's spec does not change. Pure. */
import type { Op } from '../model/command.js'
import { forgetSpecIfUnused } from './apply-service.js'
import type { Draft } from './draft.js'
import { specKey } from './rows.js'

type OpOf<Name extends Op['op']> = Extract<Op, { op: Name }>

export function startJob(draft: Draft, { id, specVersion: planned, wallMs }: OpOf<'job.start'>): void {
  const was = draft.tables.service(id)
  if (was?.specVersion !== planned) return
  const specVersion = planned + 1
  draft.write({ kind: 'service', key: id, record: { ...was, specVersion, restartedVersion: specVersion, scheduledAtMs: wallMs } })
  draft.write({ kind: 'spec', key: specKey(id, specVersion), record: draft.tables.spec(id, planned) })
  forgetSpecIfUnused(draft, id, planned)
}

export function markPreDeployed(draft: Draft, { id, specVersion }: OpOf<'service.preDeployed'>): void {
  const was = draft.tables.service(id)
  if (was !== undefined) draft.write({ kind: 'service', key: id, record: { ...was, preDeployedVersion: specVersion } })
}
