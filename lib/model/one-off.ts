/** One-off jobs run once and are then removed: those of `jobs.run`, `skein service run` and `preDeploy`. */
import type { ServiceSpec } from './service.js'

/** Marks a job that the leader removes some time after its end, in case its caller has gone. */
export const oneOffLabel = 'skein.one-off'

/** The labels of a pre-deploy job: the id of its service, and the time that its command may take. */
export const preDeployLabels = { service: 'skein.pre-deploy.service', timeoutMs: 'skein.pre-deploy.timeout-ms' } as const

export function isOneOff({ mode, labels = {} }: ServiceSpec): boolean {
  return mode?.job !== undefined && (oneOffLabel in labels || preDeployLabels.service in labels)
}

/**
 * A job that runs `command` in a service's surroundings. It has no ports, aliases or health check, so it receives none of the
 * service's traffic. It reserves nothing, so it also runs when the replicas fill the cluster.
 */
export function oneOffSpec(
  { name, task, placement }: ServiceSpec,
  command: readonly string[],
  env: Readonly<Record<string, string>> = {},
): ServiceSpec {
  const { health: _health, resources, container, ...kept } = task
  const { aliases: _aliases, ...settings } = container ?? {}
  return {
    name,
    mode: { job: { completions: 1 } },
    restart: { when: 'none' },
    ...(placement && { placement }),
    task: {
      ...kept,
      command,
      env: { ...task.env, ...env },
      ...(container && { container: settings }),
      ...(resources?.limit && { resources: { limit: resources.limit } }),
      ...(task.image !== undefined && { health: { disabled: true } }),
    },
  }
}
