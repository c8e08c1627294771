/**
 * Lists how the Kubernetes export treats each field of a service spec, so that none is dropped unnoticed. `true` means that the
 * field is translated, and its translator reports any unsupported values. A string is the note that the user gets if the field is
 * set, and a function returns a note for some values only.
 *
 * The other task fields are listed in `pod-gaps`. A field without an entry is a compile error.
 */

import type { Mount } from '../../model/data/mount.js'
import { resolveServiceSpec } from '../../model/spec/resolve-service.js'
import type { ServiceSpec, TaskTemplate } from '../../model/spec/service.js'
import type { Route } from '../../model/traffic/http-route.js'
import { type FieldMapping, gapsIn, leftOut, type UnmappedSetting } from '../../runtime/drivers/kubernetes/field-mapping.js'
import type { LeftToCaller } from '../../runtime/drivers/kubernetes/pod-gaps.js'

const probe = {
  command: true,
  http: { path: true, port: true },
  tcp: { port: true },
  intervalMs: true,
  timeoutMs: true,
  retries: true,
} as const

const storageClass = 'a claim gets its storage from a StorageClass; set storageClassName'
const mounts: FieldMapping<Mount> = {
  type: true,
  source: true,
  target: true,
  readOnly: true,
  shared: true,
  external: true,
  createSource: true,
  propagation: true,
  sizeBytes: true,
  digest: 'the cluster does not return uploaded files; export from the stack file with -c to get them in a ConfigMap',
  copy: true,
  subpath: true,
  // No claim is filled from the image. The note on each claim says so.
  noCopy: true,
  labels: true,
  driver: (driver) => driver !== 'local' && storageClass,
  driverOptions: storageClass,
  mode: 'an emptyDir has the mode 0777',
  options: (options) =>
    leftOut(
      options.filter((option) => option !== 'exec'),
      'an emptyDir takes no mount options',
    ),
}

const task: FieldMapping<Pick<TaskTemplate, LeftToCaller | 'certificates'>> = {
  certificates: 'no certificate is mounted; let cert-manager issue one, and mount its Secret',
  mounts,
  health: { ...probe, disabled: true, startPeriodMs: true, startIntervalMs: true, reportOnly: true },
  ready: probe,
  networks: true,
  localImage: { name: true, ids: () => undefined, stored: true, platform: true },
  files: 'a pod gets its code from its image',
  selfFenceAfterMs: 'a pod keeps running on a node that has lost the control plane; guard the work with a Lease',
  options: "a driver's options mean nothing to Kubernetes",
}

const byController = 'an Ingress has no such field; set the annotation of your ingress controller'
/** Needs no note here: `ingress.ts` omits a route with such an option, and reports that itself. */
const withheld = () => undefined
const routes: FieldMapping<Route> = {
  host: true,
  path: true,
  port: true,
  tls: { secret: true, keySecret: true },
  h2c: true,
  allow: withheld,
  deny: withheld,
  basicAuth: withheld,
  forwardAuth: withheld,
  guardPrefix: withheld,
  redirectTo: withheld,
  stripPath: `the pods get the whole path, because ${byController}`,
  redirect: () => byController,
  bodyBytesMax: byController,
  cors: byController,
  rateLimit: `the rate limit is left out, because ${byController}`,
  requestHeaders: byController,
  responseHeaders: byController,
  sticky: byController,
  preferLocal: byController,
  http2: byController,
  assets: 'an Ingress does not retry a missing file on another version; serve the assets of both versions from a CDN',
  compress: byController,
  timeouts: byController,
}

const byHand = 'a rollout that fails stops where it is; kubectl rollout undo rolls it back'
const spec: FieldMapping<Omit<ServiceSpec, 'task'>> = {
  name: true,
  labels: true,
  // Only the client that wrote a note can read it.
  note: true,
  mode: {
    replicas: true,
    job: { completions: true, parallel: true },
    schedule: { cron: true, timezone: true, overlap: true, suspended: true },
    deadlineMs: true,
    // Kubernetes never runs a Job again for a rollback.
    skipOnRollback: true,
  },
  autoscale: {
    min: (min) => min === 0 && 'an autoscaler keeps at least one pod; KEDA can scale to zero',
    max: true,
    cpu: true,
    memory: true,
    requestsPerSecond: 'the autoscaler needs a metrics adapter that serves http_requests_per_second for the pods',
    metric: 'the autoscaler needs a metrics adapter that serves this gauge for the pods',
    queue: "skein's queues do not exist in Kubernetes, so this target is left out",
    downAfterMs: (ms) => ms > 3_600_000 && 'an autoscaler waits for at most one hour',
    wakeTimeoutMs: 'no request waits for a pod to start',
  },
  dependsOn:
    'Kubernetes starts everything at once; a program must retry, or exit and be restarted, until its dependencies respond',
  preDeploy: { command: true, env: true, timeoutMs: true },
  backup: 'no snapshots are taken; use VolumeSnapshots or a backup operator',
  backupModes: 'no backups are made; use the hooks of a backup operator',
  placement: {
    constraints: true,
    spread: true,
    maxPerNode: (count) => count > 1 && 'only a bound of 1 can be written, as an anti-affinity',
    strategy: (strategy) => strategy === 'binpack' && "the scheduler's profile decides this for all pods",
    with: true,
    apartFrom: true,
    rebalance: 'Kubernetes moves no running pod; the descheduler does',
  },
  restart: {
    when: true,
    attemptsMax: true,
    delayMs: 'the kubelet doubles its own delay, from 10 s to 5 min',
    windowMs: (ms) => ms > 0 && 'Kubernetes counts restarts without a window',
  },
  ports: {
    name: true,
    target: true,
    published: true,
    protocol: true,
    mode: true,
    address: true,
    balance: (balance) => balance !== 'source' && 'kube-proxy chooses the pod',
    proxyProtocol: 'the pods get no PROXY header, unless an annotation asks your load balancer for it',
  },
  routes,
  endpointMode: 'the Service has a cluster IP; set clusterIP: None to resolve its name to the pods',
  group: 'Kubernetes updates each workload by itself; put the members in one StatefulSet',
  drainMs: 'a pod gets its stop signal without waiting for open connections; add a preStop hook',
  priority: (priority) => priority !== 0 && 'create a PriorityClass, and set priorityClassName',
  update: {
    parallelism: true,
    order: true,
    delayMs: true,
    monitorMs: true,
    progressDeadlineMs: true,
    skipPortCheck: true,
    onFailure: (action) => action !== 'pause' && byHand,
    maxFailureRatio: (ratio) => ratio > 0 && byHand,
    canary: () => 'a Deployment has no canary; Argo Rollouts and Flagger add one',
  },
  rollback: 'kubectl rollout undo follows the strategy of updates',
  availability: { minRunning: true },
}

/** Leaves out the certificates, which would otherwise count as secrets that the user must create. */
export function resolveForExport({ task: { certificates: _certificates, ...task }, ...rest }: ServiceSpec) {
  return resolveServiceSpec({ ...rest, task }).resolved
}

export function specGapsOf(inputSpec: ServiceSpec): readonly UnmappedSetting[] {
  return [...gapsIn(task, inputSpec.task, 'task'), ...gapsIn(spec, inputSpec, '')]
}
