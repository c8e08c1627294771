/** Exports a service's autoscaling as a Kubernetes HorizontalPodAutoscaler, and its `minRunning` as a PodDisruptionBudget. */

import { toKubernetesSeconds } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { ExportDraft, ExportedService, KubeKind } from './draft.js'

/** The longest stabilisation window that Kubernetes takes. */
const windowSecondsMax = 3_600

export function hasAutoscaler(app: ExportedService): boolean {
  return metricsOf(app).length > 0
}

export function addAutoscaler(
  draft: ExportDraft,
  app: ExportedService,
  target: { readonly kind: KubeKind; readonly name: string },
): void {
  const { autoscale } = app.spec
  if (autoscale === undefined) return
  const { min, max, downAfterMs } = autoscale
  const spec = {
    scaleTargetRef: { apiVersion: 'apps/v1', ...target },
    minReplicas: Math.max(min, 1),
    maxReplicas: max,
    metrics: metricsOf(app),
    behavior: downAfterMs && {
      scaleDown: { stabilizationWindowSeconds: Math.min(toKubernetesSeconds(downAfterMs), windowSecondsMax) },
    },
  }
  if (hasAutoscaler(app)) draft.add('HorizontalPodAutoscaler', { name: app.name, of: app.name }, { spec })
  else draft.note(app, 'autoscale', 'no target is left, so the number of pods is fixed')
}

function metricsOf({ spec }: ExportedService): readonly object[] {
  const { cpu, memory, requestsPerSecond, metric } = spec.autoscale ?? {}
  const resource = (name: string, percent: number | undefined) =>
    percent === undefined
      ? []
      : { type: 'Resource', resource: { name, target: { type: 'Utilization', averageUtilization: Math.round(percent) } } }
  const ofPods = (name: string, value: number | undefined) => {
    if (value === undefined) return []
    const averageValue = Number.isInteger(value) ? String(value) : `${Math.round(value * 1000)}m`
    return { type: 'Pods', pods: { metric: { name }, target: { type: 'AverageValue', averageValue } } }
  }
  return [
    resource('cpu', cpu),
    resource('memory', memory),
    ofPods('http_requests_per_second', requestsPerSecond),
    ofPods(metric?.name ?? '', metric?.target),
  ].flat()
}

export function addBudget(draft: ExportDraft, app: ExportedService): void {
  const minAvailable = app.spec.availability?.minRunning
  if (!minAvailable) return
  const spec = { minAvailable, selector: { matchLabels: draft.labels(app.name) } }
  draft.add('PodDisruptionBudget', { name: app.name, of: app.name }, { spec })
}
