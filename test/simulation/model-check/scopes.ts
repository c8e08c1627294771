/**
 * The small clusters ("scopes") that the orchestrator's model checker explores, with the commands and faults ("disturbances")
 * that it tries in each. Each has a service `web`, which starts settled on a working version.
 *
 * `lose` makes a host unresponsive, `away` only its Docker engine, and `back` ends either. `elect` changes the leader.
 * `leave` announces a shutdown, and then loses the host.
 */
import { minimumLevel } from '../../../lib/base/version.js'
import { stackLabel } from '../../../lib/model/stacks/stack-label.js'
import type { ServiceShape } from '../../unit/control/orchestrator/bench-cluster.js'

export interface Scope {
  /** The spec of `web`, in short form. */
  readonly shape: ServiceShape & { readonly replicas: number }
  /** Default: 3. */
  readonly nodes?: number
  /** The name prefixes of the disturbances to try. */
  readonly actions: readonly string[]
  /** Replaces `actions` in a search deeper than two. */
  readonly deepActions?: readonly string[]
  /** The first task of slot 1 runs a queue job. */
  readonly isBusy?: true
  /** `web` awaits a job, which each deploy changes too. */
  readonly hasMigration?: true
  /** The tasks are on a routed network, so that they are the members of a group. */
  readonly isRouted?: true
  /** The names of further services like `web`. Each depends on the one before it, and each deploy changes them too. */
  readonly peers?: readonly string[]
  /** How long an image pull takes, and below, how long a running task takes to stop. Default: 100 ms each. */
  readonly pullMs?: number
  readonly stopMs?: number
  /** The feature level until the disturbance `upgrade`. Default: the newest. */
  readonly level?: number
}

const [stopFirst, startFirst] = [{ order: 'stop-first' }, { order: 'start-first' }] as const
const usual = ['deploy', 'scale', 'rollback', 'pause', 'drain', 'crash', 'lose', 'away', 'back', 'reboot', 'elect']
const few = ['deploy good', 'deploy hangs', 'lose']
const stops = { actions: [...usual, 'stop', 'start'], deepActions: [...few, 'pause', 'stop', 'start'] }
const canaries = { actions: [...usual, 'promote'], deepActions: [...few, 'scale', 'away', 'promote'] }
const canary = { replicas: 1, promote: 'manual' } as const
const volume = { type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' } as const
const member = { image: 'etcd', networks: ['net'] }
const members = { isRouted: true, deepActions: [...few, 'crash', 'away'] } as const

export const scopes: Readonly<Record<string, Scope>> = {
  spread: { shape: { replicas: 2, update: stopFirst }, actions: usual },
  single: { shape: { replicas: 2, update: stopFirst }, nodes: 1, actions: [...usual, 'shut-down', 'restart-engine'] },
  busy: { shape: { replicas: 2, update: stopFirst }, nodes: 1, isBusy: true, actions: usual },
  web: { shape: { replicas: 2, update: startFirst }, actions: usual },
  lone: { shape: { replicas: 1, update: startFirst }, actions: usual },
  three: { shape: { replicas: 3, update: stopFirst }, actions: usual, deepActions: [...few, 'crash', 'away'] },
  budget: {
    shape: { replicas: 3, update: stopFirst, availability: { minRunning: 2 } },
    actions: usual,
    deepActions: ['deploy good', 'lose', 'away', 'drain', 'elect'],
  },
  stop: { shape: { replicas: 2, update: stopFirst }, ...stops },
  'stop-web': { shape: { replicas: 2, update: startFirst }, ...stops },
  sleep: {
    shape: {
      replicas: 1,
      update: startFirst,
      routes: [{ host: 'web.test' }],
      autoscale: { min: 0, max: 2, requestsPerSecond: 10 },
    },
    actions: [...usual, 'sleep', 'wake'],
    deepActions: [...few, 'scale', 'pause', 'sleep', 'wake'],
  },
  canary: { shape: { replicas: 2, update: { ...stopFirst, canary } }, ...canaries },
  'canary-web': { shape: { replicas: 2, update: { ...startFirst, canary } }, ...canaries },
  migration: {
    shape: { replicas: 1, update: startFirst, dependsOn: [{ service: 'migrate', condition: 'service_completed_successfully' }] },
    hasMigration: true,
    actions: [...usual, 'stop', 'start'],
    deepActions: [...few, 'stop', 'start'],
  },
  volume: {
    shape: { replicas: 2, update: stopFirst, task: { image: 'db', mounts: [volume] } },
    actions: [...usual.filter((name) => name !== 'drain'), 'shut-down'],
    deepActions: [...few, 'away', 'scale', 'shut-down'],
  },
  members: {
    shape: { replicas: 3, update: stopFirst, task: { ...member, mounts: [volume] } },
    actions: [...usual.filter((name) => name !== 'drain'), 'shut-down', 'leave'],
    ...members,
  },
  'members-web': { shape: { replicas: 3, update: startFirst, task: member }, nodes: 4, actions: usual, ...members },
  'member-services': {
    shape: {
      replicas: 1,
      update: stopFirst,
      labels: { [stackLabel]: 's' },
      task: { ...member, mounts: [{ ...volume, source: '{{.Service.Name}}' }] },
    },
    peers: ['second', 'third'],
    actions: ['deploy', 'crash', 'lose', 'away', 'back', 'reboot', 'shut-down', 'elect'],
    ...members,
  },
  fenced: {
    shape: { replicas: 1, update: stopFirst, task: { selfFenceAfterMs: 30_000 } },
    actions: usual,
    deepActions: [...few, 'away', 'back', 'elect'],
  },
  full: {
    shape: { replicas: 2, update: startFirst, task: { resources: { reserve: { cpus: 8 } } } },
    nodes: 2,
    actions: usual.filter((name) => name !== 'drain'),
    deepActions: [...few, 'crash', 'away', 'back'],
  },
  'slow-pull': {
    shape: { replicas: 2, update: stopFirst },
    pullMs: 90_000,
    actions: usual,
    deepActions: [...few, 'crash', 'away'],
  },
  'slow-stop': { shape: { replicas: 2, update: stopFirst, task: { stopGraceMs: 900_000 } }, stopMs: 700_000, actions: few },
  upgrade: { shape: { replicas: 2, update: stopFirst }, level: minimumLevel, actions: [...few, 'crash', 'upgrade'] },
}
