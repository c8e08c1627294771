/** Exports a service's health and readiness checks as Kubernetes startup, liveness and readiness probes. */

import { type HealthCheck, healthTimes, readyDefaults, startAllowanceMs } from '../../model/spec/health.js'
import { escapeDollars, toKubernetesSeconds } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { ExportDraft, ExportedService } from './draft.js'

export function probesOf(draft: ExportDraft, app: ExportedService): object {
  const { health = { disabled: true }, ready } = app.resolved.task
  const readinessProbe = ready && { ...actionOf(app, ready), ...timesOf({ ...readyDefaults, ...ready }) }
  if (health.disabled) return { readinessProbe }
  const action = actionOf(app, health)
  if (action === undefined) {
    draft.note(app, 'task.health', "Kubernetes ignores the image's HEALTHCHECK; write its command under `test`")
    return { readinessProbe }
  }
  const times = healthTimes(health)
  const periodSeconds = toKubernetesSeconds(times.startIntervalMs)
  const steady = { ...action, ...timesOf(times) }
  // A report-only check must not restart the container, so it can only become a readiness probe.
  if (health.reportOnly) return { readinessProbe: readinessProbe ?? (app.isJob ? undefined : steady) }
  return {
    startupProbe: {
      ...steady,
      periodSeconds,
      failureThreshold: Math.min(Math.ceil(toKubernetesSeconds(startAllowanceMs(times)) / periodSeconds), 2 ** 31 - 1),
    },
    livenessProbe: steady,
    readinessProbe: readinessProbe ?? (app.isJob ? undefined : steady),
  }
}

function timesOf({ intervalMs, timeoutMs, retries }: { intervalMs: number; timeoutMs: number; retries: number }): object {
  return {
    periodSeconds: toKubernetesSeconds(intervalMs),
    timeoutSeconds: toKubernetesSeconds(timeoutMs),
    failureThreshold: retries,
  }
}

function actionOf({ resolved }: ExportedService, { command, http, tcp }: HealthCheck): object | undefined {
  if (command !== undefined) return { exec: { command: command.map(escapeDollars) } }
  const declaredPort = (http ?? tcp)?.port
  const listed = resolved.ports?.find(
    ({ name, protocol }) => protocol === 'tcp' && (declaredPort === undefined || name === declaredPort),
  )
  const port = typeof declaredPort === 'number' ? declaredPort : listed?.target
  return http ? { httpGet: { path: http.path, port } } : tcp && { tcpSocket: { port } }
}
