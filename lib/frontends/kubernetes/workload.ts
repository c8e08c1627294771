/** Exports a service as a Kubernetes Deployment, StatefulSet, DaemonSet or Job, and translates its update policy. */

import { updateOrderOf } from '../../model/tasks/update-order.js'
import { toKubernetesSeconds, unlessEmpty } from '../../runtime/drivers/kubernetes/pod-names.js'
import { hasAutoscaler } from './autoscale.js'
import type { ExportedService, KubeKind } from './draft.js'
import { addJob } from './jobs.js'
import { annotationsFrom } from './labels.js'
import { type ExportParts, podTemplateOf } from './pod-template.js'
import { usesSlot } from './variables.js'

/** Kubernetes appends 11 characters to the name of a StatefulSet in a label. */
const setNameCharsMax = 52

export function addWorkload(
  parts: ExportParts,
  app: ExportedService,
  headlessName: () => string,
): { kind: KubeKind; name: string } {
  if (app.isJob) return addJob(parts, app)
  const { draft, storage } = parts
  const { mode, restart, placement, task } = app.resolved
  const { delayMs = 0, monitorMs = 0, progressDeadlineMs, parallelism = 1, order } = app.spec.update ?? {}
  const kind = mode.isGlobal ? 'DaemonSet' : storage.hasTemplates(app) || usesSlot(app) ? 'StatefulSet' : 'Deployment'
  const name = draft.take(kind, app.name, kind === 'StatefulSet' ? setNameCharsMax : undefined)
  const { template, claimTemplates } = podTemplateOf(parts, app)
  const minReadySeconds = toKubernetesSeconds(Math.max(delayMs, monitorMs))
  // The new pod would wait for ever for the place or the host's port that the old pod holds.
  const excludesOld =
    placement.maxPerNode === 1 || task.ports?.some(({ published }) => published || task.container?.networkMode === 'host')
  const startsFirst = updateOrderOf(app.spec, app.resolved) === 'start-first' && !excludesOld
  const step = parallelism === 0 ? '100%' : parallelism
  const rolling = {
    type: 'RollingUpdate',
    rollingUpdate: startsFirst ? { maxSurge: step, maxUnavailable: 0 } : { maxSurge: 0, maxUnavailable: step },
  }
  // A rolling update starts the new pod while the old pod is still stopping.
  const recreates = !startsFirst && (parallelism === 0 || (mode.replicas <= 1 && !hasAutoscaler(app)))
  const byKind = {
    Deployment: () => ({
      strategy: recreates ? { type: 'Recreate' } : rolling,
      progressDeadlineSeconds: progressDeadlineMs
        ? toKubernetesSeconds(progressDeadlineMs) + minReadySeconds
        : minReadySeconds >= 600
          ? minReadySeconds + 600
          : undefined,
    }),
    DaemonSet: () => ({ updateStrategy: rolling }),
    // Slots count from 1, and start without waiting for each other.
    StatefulSet: () => ({
      serviceName: headlessName(),
      podManagementPolicy: 'Parallel',
      ordinals: usesSlot(app) ? { start: 1 } : undefined,
    }),
  }
  if (kind === 'StatefulSet' && (parallelism !== 1 || order === 'start-first'))
    draft.note(app, 'update', 'a StatefulSet replaces one pod at a time, and stops the old pod first')
  if (kind === 'StatefulSet' && app.resolved.task.container?.hostname !== undefined)
    draft.note(app, 'task.container.hostname', 'the pods of a StatefulSet have their own names as host names')
  if (kind !== 'Deployment' && progressDeadlineMs !== undefined)
    draft.note(app, 'update.progressDeadlineMs', `a ${kind} has no deadline`)
  if (restart.when !== 'any' || restart.attemptsMax > 0)
    draft.note(
      app,
      'restart',
      `a ${kind} restarts its containers after every exit; for work that runs to completion, use \`mode: replicated-job\``,
    )
  const spec = {
    // `kubectl apply` would otherwise undo what the autoscaler has chosen.
    replicas: mode.isGlobal || hasAutoscaler(app) ? undefined : mode.replicas,
    selector: { matchLabels: draft.labels(app.name) },
    ...byKind[kind](),
    minReadySeconds: minReadySeconds || undefined,
    template,
    volumeClaimTemplates: unlessEmpty(claimTemplates),
  }
  draft.add(kind, { name, of: app.name, annotations: annotationsFrom(draft, app, app.spec.labels, 'labels') }, { spec })
  return { kind, name }
}
