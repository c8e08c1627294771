/**
 * The Raft log operations by which the leader records the runs of job services, pre-deploy tasks and satisfied dependencies. They
 * leave a service's `version` alone, because the user's spec does not change. Every manager applies them. Pure.
 */

import { boolean, integer, natural, number, object, oneOf, optional, string } from '../../../../base/wire/decode.js'
import type { Service } from '../../../../model/spec/service.js'
import { jobRunsRetained, type RunRecord, runStates } from '../../../../model/tasks/job-run.js'
import { type OpsOf, operation } from '../../operation.js'
import { forgetSpecIfUnused } from './forget-spec.js'
import { specKey } from './keys.js'

/** An operation on a run is skipped unless the job is at `specVersion`, so none takes effect twice. */
export const jobOps = {
  /** Records that the pre-deploy task of this version succeeded. */
  'service.preDeployed': operation(
    { fields: { id: string, specVersion: natural, job: optional(string) } },
    (draft, { id, specVersion, job }) => {
      const was = draft.tables.service(id)
      const fields = { preDeployedVersion: specVersion, ...(job !== undefined && { preDeployJob: job }) }
      if (was !== undefined) draft.write({ kind: 'service', key: id, record: { ...was, ...fields } })
    },
  ),
  /**
   * Records that the service's `dependsOn` was satisfied for its current task template. `specVersion` is omitted when this
   * directly follows the write of the service.
   */
  'service.passed': operation({ fields: { id: string, specVersion: optional(natural) } }, (draft, { id, specVersion }) => {
    const was = draft.tables.service(id)
    if (was !== undefined && was.specVersion === (specVersion ?? was.specVersion))
      draft.write({ kind: 'service', key: id, record: { ...was, hasPassed: true } })
  }),
  /**
   * Records that a stack rollback wrote the current version of a job or a one-time service. With `isSkipped`, it does not run
   * for that version.
   */
  'service.reverted': operation({ fields: { id: string, isSkipped: boolean } }, (draft, { id, isSkipped }) => {
    const was = draft.tables.service(id)
    if (was !== undefined)
      draft.write({ kind: 'service', key: id, record: { ...was, reverted: { specVersion: was.specVersion, isSkipped } } })
  }),
  /**
   * Begins a scheduled run as the next spec version. `wallMs` is the leader's wall clock. `forMs` is the time for which the run
   * was scheduled, and needs feature level 5.
   */
  'job.start': operation(
    { fields: { id: string, specVersion: natural, wallMs: number, forMs: optional(number) } },
    (draft, { id, specVersion: planned, wallMs, forMs }) => {
      const was = draft.tables.service(id)
      if (was?.specVersion !== planned || was.stopped) return
      const specVersion = planned + 1
      const history = forMs !== undefined && { runs: withNewRun(was, { specVersion, scheduledForMs: forMs }, draft.atMs) }
      // `restartedVersion` makes the orchestrator replace the earlier tasks, although the template is the same.
      const record = { ...was, specVersion, restartedVersion: specVersion, scheduledAtMs: wallMs, ...history }
      draft.write({ kind: 'service', key: id, record })
      draft.write({ kind: 'spec', key: specKey(id, specVersion), record: draft.tables.spec(id, planned) })
      forgetSpecIfUnused(draft, id, planned)
    },
  ),
  /** Adds a run that is `running`, or ends the latest run. */
  'job.record': operation(
    {
      fields: {
        id: string,
        specVersion: natural,
        run: object({ specVersion: natural, state: oneOf(...runStates), why: optional(string), exitCode: optional(integer) }),
      },
    },
    (draft, { id, specVersion, run }) => {
      const was = draft.tables.service(id)
      if (was?.specVersion !== specVersion) return
      const { runs = [] } = was
      const last = runs.at(-1)
      const isOpen = last?.state === 'running' && last.specVersion === run.specVersion
      const write = (fields: Partial<Service>): void => draft.write({ kind: 'service', key: id, record: { ...was, ...fields } })
      if (run.state === 'running') {
        if (!isOpen && !was.stopped) write({ runs: withNewRun(was, run, draft.atMs) })
      } else if (isOpen) {
        const ended = { ...last, ...run, endedAtMs: draft.atMs }
        write({ runs: [...runs.slice(0, -1), ended], ...(run.state === 'succeeded' && { succeededAtMs: draft.atMs }) })
      }
    },
  ),
  /** Records scheduled times that passed without a run. */
  'job.skip': operation(
    { fields: { id: string, specVersion: natural, times: object({ fromMs: number, toMs: number, why: string }) } },
    (draft, { id, specVersion, times }) => {
      const was = draft.tables.service(id)
      if (was?.specVersion !== specVersion) return
      draft.write({ kind: 'service', key: id, record: { ...was, scheduledAtMs: times.toMs, skipped: times } })
    },
  ),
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
  return [...earlier, { ...run, state: 'running' as const, startedAtMs: atMs }].slice(-jobRunsRetained)
}

export type JobOp = OpsOf<typeof jobOps>
