/**
 * Defines the service on which the pairwise tests (`npm run pairs`) operate. It has four configurations, called shapes: stateless
 * with either update order, with a named volume, or with a VOLUME in its image. Its timeouts are short, because simulated seconds
 * cost CPU time.
 */
import type { Autoscale } from '../../../../lib/model/spec/autoscale.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import type { CanaryPolicy } from '../../../../lib/model/tasks/canary.js'
import { tagOf } from '../../drill/simulated/programs.js'

export const shapes = ['start-first', 'stop-first', 'named-volume', 'image-volume'] as const
export type Shape = (typeof shapes)[number]

/** Parts of the set-up that a case gets only if one of its operations needs them. `crowd`: all tasks begin on one host. */
export type Need = 'crowd' | 'dependency' | 'history' | 'ready-check' | 'stack' | 'workers'

export interface Setting {
  readonly shape: Shape
  readonly needs: ReadonlySet<Need>
}

/**
 * How a version behaves, given as the suffix of its image tag. `deaf` never listens, and has no health checks. `faulty` passes
 * its checks, but responds with 500. `stalling` becomes healthy, then stalls its node's worker and crashes.
 */
export type Quality = 'good' | 'crashing' | 'never-healthy' | 'deaf' | 'faulty' | 'stalling'

export const names = { stack: 'shop', service: 'shop_web', dependency: 'api', queue: 'mail', volume: 'data-1' } as const
export const route = { host: 'shop.test', port: 80 }
/** Used in an environment variable and as a log driver's token, to check that it never leaks to viewers. */
export const password = 'hush-hush'
export const replicasMax = 3
export const requestsPerReplica = 40
/** How long a simulated request waits for a task. A working task starts in half of this time. */
export const visitorWaitMs = 3_000
/** Long enough for a hanging version to outlast a scale-down and a request's wait, so that any damage becomes visible. */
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
      // `constructor` and `toJSON` are names that an encoder could treat specially.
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

/** Returns the spec with a version's image, health checks and canary policy. Other settings are kept. */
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

/** The spec of an additional service, such as a dependency or another namespace's service. */
export function sideSpec(name: string, version: string, canary?: CanaryPolicy): ServiceSpec {
  return {
    name,
    task: { image: `registry.test/side:${version}` },
    update: { ...update, order: 'start-first', ...(canary && { canary }) },
  }
}
