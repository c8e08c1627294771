/**
 * `docker stack deploy` does not send the Compose keys `network_mode` and `security_opt`. When it updates a stack's service, the
 * existing settings are kept with a warning, so that isolation is not lost by accident. Pure.
 */
import type { ServiceSpec } from '../../../model/spec/service.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { valueAt, withValue } from './field.js'
import { noteOf } from './note.js'

export function withIsolationPreserved(was: ServiceSpec, spec: ServiceSpec, warnings: string[]): ServiceSpec {
  const stack = spec.labels?.[stackLabel]
  if (stack === undefined) return spec
  const { networkMode, securityOptions = [] } = was.task.container ?? {}
  let retained = spec
  const keep = (key: string, ...paths: readonly string[]): void => {
    warnings.push(`${spec.name} keeps its ${key}, which Docker's client does not send; change it with \`skein stack deploy\``)
    for (const path of paths) retained = withValue(retained, path, valueAt(was, path))
  }
  // If a Docker client itself put the service on the network `host`, it may also take it off again. The note holds the spec that
  // such a client last sent.
  const hasLeftHost = noteOf(was).sent.TaskTemplate?.Networks?.[0]?.Target === 'host'
  // A service whose file has `network_mode` arrives with only the stack's default network.
  if (networkMode !== undefined && !hasLeftHost && spec.task.networks?.join() === `${stack}_default`)
    keep('network_mode', 'task.networks', 'task.container.aliases', 'task.container.networkMode')
  const left = spec.task.container?.securityOptions ?? []
  if (left.length < securityOptions.length && left.every((option) => securityOptions.includes(option)))
    keep('security_opt', 'task.container.securityOptions')
  return retained
}
