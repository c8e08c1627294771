/** The one service of a case, in its four shapes. Its times are short, because virtual seconds cost processor time. */
import type { Autoscale } from '../../../lib/model/spec/autoscale.js'
import type { ServiceSpec } from '../../../lib/model/spec/service.js'
import { stackLabel } from '../../../lib/model/stacks/stack-label.js'
import type { CanaryPolicy } from '../../../lib/model/tasks/canary.js'
import { tagOf } from '../../drill/simulated/programs.js'

export const shapes = ['start-first', 'stop-first', 'named-volume', 'image-volume'] as const
export type Shape = (typeof shapes)[number]

/** Parts of the set-up that a case gets only if one of its operations needs them. `crowd`: all tasks begin on one host. */
export type Need = 'crowd' | 'dependency' | 'history' | 'ready-check' | 'stack' | 'workers'

export interface Setting {
  readonly shape: Shape
  readonly needs: ReadonlySet<Need>
}

/** `deaf` never listens, and has no checks. `faulty` passes its checks, and answers 500. For `stalling`, see `stalls`. */
export type Quality = 'good' | 'crashing' | 'never-healthy' | 'deaf' | 'faulty' | 'stalling'

export const names = { stack: 'shop', service: 'shop_web', dependency: 'api', queue: 'mail', volume: 'data-1' } as const
export const route = { host: 'shop.test', port: 80 }
/** The value of a variable, and a log driver's login. */
export const password = 'hush-hush'
export const replicasMax = 3
export const requestsPerReplica = 40
/** How long a visitor waits for a task. A sound task starts in half of this time. */
export const visitorWaitMs = 3_000
/** A hanging version outlasts a shrink and a visitor's wait, so that its damage shows. */
export const progressDeadlineMs = 8_000
const update = { monitorMs: 1_000, progressDeadlineMs }
const health = { command: ['healthy'], intervalMs: 30_000, startIntervalMs: 500 }
const ready = { command: ['ready'], intervalMs: 500, retries: 1 }

export function isGood(version: string): boolean {
  return version.endsWith('good')
}

export function versionOf({ spec }: { readonly spec: ServiceSpec }): string {
  return tagOf(spec.task.image)
}

/** The spec without a version. */
export function baseSpec({ shape, needs }: Setting): ServiceSpec {
  const hasVolume = shape === 'named-volume'
  return {
    name: names.service,
    mode: { replicas: hasVolume ? 1 : replicasMax },
    task: {
      // The other two names mean something to an encoder.
      env: { PASSWORD: password, constructor: 'a', toJSON: 'b' },
      container: { logging: { driver: 'splunk', options: { 'splunk-token': password } } },
      ...(hasVolume && { mounts: [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }] }),
    },
    routes: [route],
    ports: ['8000:80'],
    restart: { delayMs: 500 },
    update: { ...update, ...((shape === 'start-first' || shape === 'stop-first') && { order: shape }) },
    ...(hasVolume && { backup: { cron: '*/15 * * * * *' } }),
    ...(needs.has('stack') && { labels: { [stackLabel]: names.stack } }),
    ...(needs.has('dependency') && { dependsOn: [names.dependency] }),
  }
}

/** A deploy states its image, its checks and its canary, and leaves the rest. */
export function withVersion(spec: ServiceSpec, { shape, needs }: Setting, version: string, canary?: CanaryPolicy): ServiceSpec {
  const { health: _health, ready: _ready, ...task } = spec.task
  const { canary: _canary, ...policy } = spec.update ?? {}
  const checks = version.endsWith('deaf') ? {} : { health, ...(needs.has('ready-check') && { ready }) }
  const image = `registry.test/${shape}:${version}`
  return { ...spec, task: { ...task, ...checks, image }, update: { ...policy, ...(canary && { canary }) } }
}

export function autoscaleOf({ needs }: Setting, min: number): Autoscale {
  return {
    min,
    max: replicasMax,
    requestsPerSecond: requestsPerReplica,
    downAfterMs: 2_000,
    ...(min === 0 && { wakeTimeoutMs: visitorWaitMs }),
    ...(needs.has('workers') && { queue: { name: names.queue } }),
  }
}

/** A dependency, or the service of another namespace. */
export function sideSpec(name: string, version: string, canary?: CanaryPolicy): ServiceSpec {
  return {
    name,
    task: { image: `registry.test/side:${version}` },
    update: { ...update, order: 'start-first', ...(canary && { canary }) },
  }
}
