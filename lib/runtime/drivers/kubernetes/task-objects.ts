/** The objects that the driver creates for a task: a pod, and one Secret with all its secrets and configs. Pure. */
import type { Assigned } from '../driver.js'
import type { PodContainerRef } from './exec.js'
import { podSpecOf } from './pod.js'
import { annotationsOf, bytesQuantity, plainName, shortDigest, uniqueName } from './pod-names.js'
import { peerLabel } from './watch.js'

/**
 * The label by which a PodDisruptionBudget selects a service's healthy pods. skein runs the health checks itself, so Kubernetes
 * considers every running pod ready.
 */
export const servingLabel = 'skein.serving'

export interface OwnerRef {
  readonly name: string
  readonly uid: string
}

/** A task always gets the same name, so that a repeated request creates no second pod. */
export function containerOf({ id, service, serviceName = service, slot }: Assigned, node: string): PodContainerRef {
  const digest = shortDigest(`${node} ${id}`)
  return { pod: `${plainName(`${serviceName}-${slot}`, 52)}-${digest}`, container: plainName(serviceName) }
}

export function podOf({ id, service, slot, spec }: Assigned, where: PodContainerRef, peer: OwnerRef): object {
  const env = { ...spec.env, SKEIN_TASK: id, SKEIN_SERVICE: service, SKEIN_SLOT: slot }
  const pod = podSpecOf(
    { ...spec, env },
    { name: where.container, locationOf: (kind, _, index) => ({ kind: 'Secret', name: where.pod, key: `${kind}-${index}` }) },
  )
  const [container] = pod.containers
  const tmpfs = (spec.mounts ?? []).filter((mount) => mount.type === 'tmpfs')
  const mounts = tmpfs.map(({ target, readOnly }, at) => ({ name: `tmpfs-${at}`, mountPath: target, readOnly }))
  const volumes = tmpfs.map(({ sizeBytes }, at) => ({
    name: `tmpfs-${at}`,
    emptyDir: { medium: 'Memory', sizeLimit: sizeBytes ? bytesQuantity(sizeBytes) : undefined },
  }))
  return {
    metadata: {
      ...ownedBy(peer, where.pod),
      labels: {
        [peerLabel]: peer.uid,
        // A pod without health or readiness checks has the label from the start.
        [servingLabel]: (spec.health ?? spec.ready) ? undefined : uniqueName(service),
        'skein.service': where.container,
        'app.kubernetes.io/managed-by': 'skein',
      },
      annotations: { ...annotationsOf(spec.container?.labels), 'skein.task': id },
    },
    spec: {
      ...pod,
      // Only skein restarts a task.
      restartPolicy: 'Never',
      containers: [{ ...container, volumeMounts: [...mounts, ...(container.volumeMounts ?? [])] }],
      volumes: [...volumes, ...(pod.volumes ?? [])],
    },
  }
}

/** Kubernetes evicts no pod that two budgets select. So the peers of a namespace share one, and each adds itself as an owner. */
export function budgetOf(service: string, minAvailable: number, peer: OwnerRef) {
  return {
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    metadata: { name: uniqueName(`skein-${service}`), ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', ...peer }] },
    spec: { minAvailable, selector: { matchLabels: { [servingLabel]: uniqueName(service) } } },
  }
}

/**
 * A budget that blocks the eviction of the peer's own pod, which would end all its tasks at once. That pod's serving label holds
 * its own uid.
 */
export function peerBudgetOf(peer: OwnerRef): ReturnType<typeof budgetOf> {
  const budget = budgetOf(peer.uid, 1, peer)
  return { ...budget, metadata: { ...budget.metadata, name: `skein.${peer.name}` } }
}

/** The Secret's `data`, or undefined if the task needs no Secret. */
export function payloadsOf(task: Assigned): Readonly<Record<string, string>> | undefined {
  const entries = (['secret', 'config'] as const).flatMap((kind) =>
    task.spec[`${kind}s`].map(({ target }, index) => {
      const { buffer, byteOffset, length } = task[`${kind}s`].get(target) ?? new Uint8Array()
      return [`${kind}-${index}`, Buffer.from(buffer, byteOffset, length).toString('base64')]
    }),
  )
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}

/** Kubernetes deletes the Secret with its pod, so the account needs no right to read or delete Secrets. */
export function secretOf(data: Readonly<Record<string, string>>, pod: OwnerRef): object {
  return { metadata: ownedBy(pod, pod.name), immutable: true, data }
}

/** `kubectl drain` evicts only pods that have a controller. */
function ownedBy({ name, uid }: OwnerRef, ownName: string): object {
  return { name: ownName, ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name, uid, controller: true }] }
}
