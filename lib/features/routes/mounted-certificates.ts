/** The leader's part in certificates that tasks get as files: it checks specs, restarts after a renewal, and reports problems. */
import { dayMs, hourMs } from '../../base/clock.js'
import { type ControllerDeps, type ControllerLoop, controllerLoop } from '../../control/manager/controllers/controller.js'
import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import type { Secret } from '../../model/data/secret.js'
import type { Service, ServiceSpec } from '../../model/spec/service.js'
import { hasEnded } from '../../model/tasks/rollout.js'
import { isTerminal, type Task } from '../../model/tasks/task.js'
import { defaultNamespace, inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import { mountedCertificateOf } from '../../model/traffic/mounted-certificate.js'
import { invalidSpecError } from '../../model/validate.js'
import { isMigration } from '../../protocol/store/resources/service/migrations.js'
import {
  foreignNameIn,
  openForTask,
  ownsHost,
  renewedSecretOf,
} from '../../protocol/store/resources/service/mounted-certificates.js'
import type { StoreView } from '../../protocol/store/view.js'

type Open = (id: string) => Uint8Array | undefined

const settleMs = 500
/** The wait before another look at a service that cannot be restarted yet. */
const waitMs = 60_000
/** How long one service's restart holds up the next. A rollout may be paused, or wait for a member, without a deadline. */
const turnMs = hourMs
/** In a stack, the route may be deployed a little after the service that mounts its certificate. */
const routeGraceMs = 30_000
/** A restart takes far less, and the old certificate is valid for longer. */
const outdatedGraceMs = dayMs

/** Nodes get a certificate only after the same check, because a namespace can lose a host. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function rejectForeignCertificates(view: StoreView, { task }: ServiceSpec, namespace: string): void {
  for (const [index, use] of (task.certificates ?? []).entries()) {
    const host = (typeof use === 'string' ? use : use.host).toLowerCase()
    if (ownsHost(view, { namespace: inNamespace(namespace)?.namespace, host })) continue
    const advice =
      namespace === defaultNamespace
        ? 'another namespace was given one of them'
        : "the cluster's admin gives out hosts with --host-add"
    throw invalidSpecError(
      `task.certificates[${index}]`,
      `namespace ${namespace} must own every name in this certificate; ${advice}`,
      host,
    )
  }
}

/** Whether the task may have read an earlier value. One that has waited for the first value has that. */
export function predates(
  { desired, observed, createdAtMs, observedAtMs }: Pick<Task, 'desired' | 'observed' | 'createdAtMs' | 'observedAtMs'>,
  secret: Pick<Secret, 'createdAtMs' | 'renewedAtMs'>,
): boolean {
  if ((desired !== 'running' && desired !== 'ready') || isTerminal(observed)) return false
  if (secret.renewedAtMs !== undefined) return createdAtMs <= secret.renewedAtMs
  return observed === 'running' && observedAtMs < secret.createdAtMs
}

/**
 * Restarts each service whose tasks have a certificate that was renewed since, because few servers read their files again. It
 * compares stored times, so a new leader continues. A restart would push an unfinished rollout on, so it waits for that.
 *
 * Nobody watches these restarts. A namespace's services therefore take turns, because they may be members of a group that is not
 * declared. No pre-deploy command runs: after a rollback, it would be an old migration on newer data.
 */
export function certificateRestarts(deps: ControllerDeps, open: Open): ControllerLoop {
  /** A restart that fails is rolled back, and leaves old tasks. Each renewal gets one attempt a day. */
  let attempts = new Map<string, number>()
  return controllerLoop(deps, {
    name: 'mounted-certificates',
    // Each renewal changes the service that has the route.
    wakeOn: (change) => {
      if (change.kind !== 'service' || change.type !== 'set') return false
      const { spec, rollout } = change.object
      const endsTurn = rollout?.restartOf !== undefined && hasEnded(rollout)
      return endsTurn || spec.task.certificates !== undefined || spec.routes?.some(({ tls }) => tls === 'acme') === true
    },
    gatherMs: settleMs,
    async round({ view, submit }) {
      const nowMs = deps.clock.now()
      attempts = new Map(attempts.entries().filter(([, atMs]) => nowMs - atMs < dayMs))
      const due = [...view.services()].filter((service) => outdatedIn(view, service) !== undefined)
      if (due.length === 0) return undefined
      const restarting = [...view.services()].filter((service) => hasTurn(view, service, deps.clock.wallMs()))
      const busy = new Set(restarting.map(namespaceOf))
      for (const service of due) {
        const { id, version, specVersion, rollout } = service
        if (busy.has(namespaceOf(service))) continue
        const secret = outdatedIn(view, service)
        const key = `${id} ${secret?.id} ${secret?.renewedAtMs}`
        if (secret === undefined || attempts.has(key) || (rollout !== undefined && !hasEnded(rollout))) continue
        // New tasks would be refused, so the old ones are better.
        if (refsOf(view, service).some((ref) => openForTask(view, ref, open) === undefined)) continue
        await submit([
          { op: 'service.expect', id, ifVersion: version },
          { op: 'service.restart', id, tasks: 'all' },
          ...(service.spec.preDeploy ? [{ op: 'service.preDeployed', id, specVersion: specVersion + 1 } as const] : []),
        ])
        busy.add(namespaceOf(service))
        attempts.set(key, nowMs)
        deps.logger.info({ service: service.spec.name }, 'restarting a service for its renewed certificate')
      }
      return { againMs: waitMs }
    },
  })
}

export function* findMountProblems({ view, certificates }: ProblemContext): Generator<FoundProblem> {
  for (const service of view.services()) {
    const { id, spec, stopped } = service
    if (stopped !== undefined) continue
    const common = {
      id: `certificate/mounted/${id}`,
      kind: 'certificate',
      severity: 'warning',
      scope: namespaceOf(service),
      service: id,
    } as const
    const [fault] = refsOf(view, service).flatMap((ref) => {
      const mounted = mountedCertificateOf(ref)
      if (mounted === undefined) return []
      const { host } = mounted
      const routed = certificates.find((each) => each.host === host && each.source === 'acme')
      const foreign = foreignNameIn(view, mounted, routed?.pem)
      const title = `${spec.name} cannot get the certificate for ${host}`
      if (foreign !== undefined)
        return {
          title,
          detail: `its namespace does not own ${foreign}`,
          remedy: 'ask the admin for that host, or remove the certificate from the service',
        }
      const detail = `no route orders or renews a certificate for exactly ${host}`
      return routed ? [] : { title, detail, remedy: 'add a route for that host with tls: acme' }
    })
    if (fault !== undefined) yield { ...common, ...fault, graceMs: routeGraceMs }
    else if (outdatedIn(view, service) !== undefined)
      yield {
        ...common,
        title: `${spec.name} still uses an old certificate`,
        detail: 'its restart after the renewal has failed, or waits for a rollout',
        remedy: `finish or abort its rollout, then run skein service restart ${spec.name}`,
        graceMs: outdatedGraceMs,
      }
  }
}

function refsOf(view: StoreView, { id, specVersion }: Service): readonly string[] {
  return view.spec(id, specVersion)?.task.secrets.map((ref) => ref.id) ?? []
}

/** Whether a service with a certificate is in a rollout that the next restart must wait for. */
function hasTurn(view: StoreView, service: Service, wallMs: number): boolean {
  const { rollout, stopped } = service
  if (rollout === undefined || hasEnded(rollout) || stopped !== undefined || wallMs - rollout.startedAtMs >= turnMs) return false
  return refsOf(view, service).some((ref) => renewedSecretOf(view, ref) !== undefined)
}

/** A certificate that is newer than one of the service's tasks. A job or a migration is left to finish. */
function outdatedIn(view: StoreView, service: Service): Secret | undefined {
  if (service.stopped !== undefined || service.spec.mode?.job !== undefined) return undefined
  const newer = refsOf(view, service)
    .flatMap((ref) => renewedSecretOf(view, ref) ?? [])
    .sort((a, b) => (b.renewedAtMs ?? b.createdAtMs) - (a.renewedAtMs ?? a.createdAtMs))
    .find((secret) => [...view.tasksOfService(service.id)].some((task) => predates(task, secret)))
  return newer === undefined || isMigration(view, service) ? undefined : newer
}
