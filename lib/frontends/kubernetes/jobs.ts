/** Exports jobs and pre-deploy commands as Kubernetes Jobs, and scheduled jobs as CronJobs. */

import { oneOffSpec } from '../../model/spec/one-off.js'
import { specFields } from '../../model/spec/spec-fields.js'
import { plainName, toKubernetesSeconds } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { StringMap } from '../../runtime/drivers/kubernetes/pod-types.js'
import type { ExportDraft, ExportedService, KubeKind } from './draft.js'
import { resolveForExport } from './field-mapping.js'
import { annotationsFrom } from './labels.js'
import { digestOf } from './payloads.js'
import { type ExportParts, podTemplateOf } from './pod-template.js'
import { scheduleOf } from './schedule.js'

/** Kubernetes' default. Its delays add up to about five minutes, in which the job's dependencies can start. */
const defaultBackoffLimit = 6
const cronJobNameCharsMax = 52
const daySeconds = 86_400

export function addJob(parts: ExportParts, app: ExportedService): { kind: KubeKind; name: string } {
  const { draft } = parts
  const { mode, restart } = app.resolved
  const { schedule, deadlineMs } = mode
  if (mode.isGlobal) draft.note(app, 'mode', 'Kubernetes has no Job for every node, so the Job runs once')
  if (mode.job === undefined) draft.note(app, 'restart', 'the service is never restarted and has no port, so it becomes a Job')
  if (app.spec.update !== undefined) draft.note(app, 'update', 'a Job has no rollout')
  const retries = restart.when === 'none' ? 0 : restart.attemptsMax * Math.max(1, mode.replicas) || defaultBackoffLimit
  const mayStartBeforeDependencies =
    schedule === undefined && (app.spec.dependsOn ?? []).length > 0 && retries < defaultBackoffLimit
  if (mayStartBeforeDependencies)
    draft.note(app, 'dependsOn', `the Job may start before its dependencies, so it is retried ${defaultBackoffLimit} times`)
  const unlessOne = (count: number) => (mode.isGlobal || count === 1 ? undefined : count)
  const isIndexed = !mode.isGlobal && mode.replicas > 1
  if (isIndexed)
    draft.note(app, 'mode', 'a pod finds its number in JOB_COMPLETION_INDEX, which counts from 0, and not in SKEIN_SLOT')
  const spec = {
    completions: unlessOne(mode.replicas),
    completionMode: isIndexed ? 'Indexed' : undefined,
    parallelism: unlessOne(mode.job?.parallel ?? mode.replicas),
    backoffLimit: mayStartBeforeDependencies ? defaultBackoffLimit : retries,
    activeDeadlineSeconds: deadlineMs && toKubernetesSeconds(deadlineMs),
    template: podTemplateOf(parts, app, 'Never').template,
  }
  const annotations = annotationsFrom(draft, app, app.spec.labels, 'labels')
  if (schedule === undefined) return { kind: 'Job', name: addVersioned(draft, app, spec, annotations) }
  const name = draft.take('CronJob', app.name, cronJobNameCharsMax)
  draft.add(
    'CronJob',
    { name, of: app.name, annotations },
    { spec: { ...scheduleOf(draft, app, schedule), jobTemplate: { spec } } },
  )
  return { kind: 'CronJob', name }
}

function addVersioned(draft: ExportDraft, app: ExportedService, spec: object, annotations?: StringMap): string {
  const name = draft.take('Job', `${plainName(app.name, 54)}-${digestOf(spec).slice(0, 8)}`)
  const comment = 'A Job cannot be changed, so its name ends with a digest. Each new version of the pod runs as a new Job.'
  draft.add('Job', { name, of: app.name, annotations, comment }, { spec })
  return name
}

/** Exports the command that skein runs once before each new version of `owner`, such as a migration, as a Job of its own. */
export function addPreDeploy(parts: ExportParts, owner: ExportedService): void {
  const { draft } = parts
  const { preDeploy } = owner.spec
  if (preDeploy === undefined) return
  const { command, env, timeoutMs = specFields.preDeploy.fields.timeoutMs.default } = preDeploy
  const resolved = resolveForExport(oneOffSpec({ id: owner.spec.name, spec: owner.spec }, command, env))
  const app = { ...owner, name: `${plainName(owner.name, 43)}-pre-deploy`, resolved, isJob: true }
  const spec = {
    backoffLimit: defaultBackoffLimit,
    activeDeadlineSeconds: toKubernetesSeconds(timeoutMs),
    ttlSecondsAfterFinished: daySeconds,
    template: podTemplateOf(parts, app, 'Never', owner).template,
  }
  const name = addVersioned(draft, app, spec)
  const wait = `kubectl wait --for=condition=complete job/${name}`
  draft.note(owner, 'preDeploy', `the pods do not wait for this Job, and it is retried if it fails; to await it, run ${wait}`)
}
