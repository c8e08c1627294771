/** One-off jobs run once and are then removed: those of `jobs.run`, `skein service run` and `preDeploy`. */

import { isContainer } from '../nodes/driver-abilities.js'
import { fillLabels, fillTask, fillTemplates } from '../tasks/task-templates.js'
import type { Service, ServiceSpec } from './service.js'

/** Marks a job that the leader removes some time after its end, in case its caller has gone. */
export const oneOffLabel = 'skein.one-off'

/** The labels of a pre-deploy job: the id of its service, and the time that its command may take. */
export const preDeployLabels = { service: 'skein.pre-deploy.service', timeoutMs: 'skein.pre-deploy.timeout-ms' } as const

/** The name that the caller asked for. Clients add a random suffix to the name of a one-off job, anew for each retry. */
export function requestedName(spec: Partial<ServiceSpec> | undefined): string | undefined {
  return spec?.labels?.[oneOffLabel] === undefined ? spec?.name : String(spec.name).replace(/(?<=-run)-[0-9a-z]{8}$/, '')
}

/** A one-off job's name begins with at most this much of the requested one. */
export const stemLengthMax = 50

/** True for a command that was started in the environment of one of these services. */
export function isRunOf(spec: ServiceSpec, services: readonly string[]): boolean {
  return (
    spec.labels?.[oneOffLabel] !== undefined &&
    services.some((name) => `${name.slice(0, stemLengthMax)}-run` === requestedName(spec))
  )
}

/** The name of a service's pre-deploy job. The suffix must fit into a name's 63 characters. */
export function preDeployNameOf({ id, spec: { name } }: Pick<Service, 'id' | 'spec'>): string {
  return `${name.length <= 52 ? name : id}-pre-deploy`
}

export function isOneOff({ mode, labels = {} }: ServiceSpec): boolean {
  return mode?.job !== undefined && (oneOffLabel in labels || preDeployLabels.service in labels)
}

/**
 * A job that runs `command` in a service's environment. It has no ports, names or health check, so it receives none of the
 * service's traffic. It reserves nothing, so it also runs when the replicas fill the cluster.
 */
export function oneOffSpec(
  { id, spec: { name, labels = {}, task, placement, priority } }: Pick<Service, 'id' | 'spec'>,
  command: readonly string[],
  env: Readonly<Record<string, string>> = {},
): ServiceSpec {
  // Templates refer to the service and not to the job. A volume named after the service would otherwise be a new, empty one.
  const fill = (text: string): string => fillTemplates(fillLabels(text, labels), { 'Service.ID': id, 'Service.Name': name })
  const {
    health: _health,
    ready: _ready,
    resources,
    container,
    ...retained
  } = fillTask({ ...task, env: { ...task.env, ...env } }, fill)
  const { aliases: _aliases, hostname: _hostname, ...settings } = container ?? {}
  return {
    name,
    mode: { job: { completions: 1 } },
    restart: { when: 'none' },
    ...(placement && { placement }),
    ...(priority !== undefined && { priority }),
    task: {
      ...retained,
      command,
      ...(container && { container: settings }),
      ...(resources?.limit && { resources: { limit: resources.limit } }),
      ...(isContainer(task) && { health: { disabled: true } }),
    },
  }
}
