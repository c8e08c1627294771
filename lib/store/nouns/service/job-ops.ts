/** Applies the leader's records of jobs. They leave a service's `version` alone, because the user's spec does not change. Pure. */
import type { Op } from '../../../model/command.js'
import { type RunRecord, runsKept } from '../../../model/job-run.js'
import type { Service } from '../../../model/service.js'
import type { Draft } from '../../draft.js'
import { specKey } from '../../rows.js'
import { forgetSpecIfUnused } from './ops.js'

type OpOf<Name extends Op['op']> = Extract<Op, { op: Name }>

export function startJob(draft: Draft, { id, specVersion: planned, wallMs, forMs }: OpOf<'job.start'>): void {
  const was = draft.tables.service(id)
  if (was?.specVersion !== planned) return
  const specVersion = planned + 1
  const history = forMs !== undefined && { runs: withNewRun(was, { specVersion, scheduledForMs: forMs }, draft.atMs) }
  const record = { ...was, specVersion, restartedVersion: specVersion, scheduledAtMs: wallMs, ...history }
  draft.write({ kind: 'service', key: id, record })
  draft.write({ kind: 'spec', key: specKey(id, specVersion), record: draft.tables.spec(id, planned) })
  forgetSpecIfUnused(draft, id, planned)
}

export function recordRun(draft: Draft, { id, specVersion, run }: OpOf<'job.record'>): void {
  const was = draft.tables.service(id)
  if (was?.specVersion !== specVersion) return
  const { runs = [] } = was
  const last = runs.at(-1)
  const isOpen = last?.state === 'running' && last.specVersion === run.specVersion
  const write = (fields: Partial<Service>): void => draft.write({ kind: 'service', key: id, record: { ...was, ...fields } })
  if (run.state === 'running') {
    if (!isOpen) write({ runs: withNewRun(was, run, draft.atMs) })
  } else if (isOpen) {
    const ended = { ...last, ...run, endedAtMs: draft.atMs }
    write({ runs: [...runs.slice(0, -1), ended], ...(run.state === 'succeeded' && { succeededAtMs: draft.atMs }) })
  }
}

function withNewRun(
  { runs = [] }: Service,
  run: Pick<RunRecord, 'specVersion' | 'scheduledForMs'>,
  atMs: number,
): readonly RunRecord[] {
  const earlier = runs.map(
    (each): RunRecord =>
      each.state === 'running' ? { ...each, state: 'stopped', why: 'a new run took its place', endedAtMs: atMs } : each,
  )
  return [...earlier, { ...run, state: 'running' as const, startedAtMs: atMs }].slice(-runsKept)
}

export function recordSkipped(draft: Draft, { id, specVersion, times }: OpOf<'job.skip'>): void {
  const was = draft.tables.service(id)
  if (was?.specVersion !== specVersion) return
  draft.write({ kind: 'service', key: id, record: { ...was, scheduledAtMs: times.toMs, skipped: times } })
}

export function markPreDeployed(draft: Draft, { id, specVersion }: OpOf<'service.preDeployed'>): void {
  const was = draft.tables.service(id)
  if (was !== undefined) draft.write({ kind: 'service', key: id, record: { ...was, preDeployedVersion: specVersion } })
}
