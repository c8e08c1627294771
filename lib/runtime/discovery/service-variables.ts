/**
 * Decides which `SKEIN_SVC_NAME` environment variables a task gets: one for each service with a TCP port on its networks, and one
 * for each named TCP port. Each will hold a loopback address at which the node forwards connections to that service. Pure.
 */

import type { CatalogService, ServiceVariable } from '../../model/traffic/catalog.js'
import type { NetworkRef } from '../../model/traffic/network.js'
import { shortNameOf } from './service-names.js'

type Variable = Omit<ServiceVariable, 'localPort'>

/** Each variable costs its node a listener. The task's own stack comes first. */
const variablesMax = 256

/** The stack of a service, which may itself be missing from the catalog. Undefined if all services of that stack are. */
export function stackOf(serviceName: string, services: readonly CatalogService[]): string | undefined {
  const own = services.find(({ name }) => name === serviceName)
  if (own !== undefined) return own.stack
  const stacks = services.flatMap(({ stack }) => (stack !== undefined && serviceName.startsWith(`${stack}_`) ? stack : []))
  return stacks.sort().at(-1)
}

export function variablesFor(
  serviceName: string,
  networks: readonly NetworkRef[],
  services: readonly CatalogService[],
): readonly Variable[] {
  const stack = stackOf(serviceName, services)
  const visible = services
    .filter((service) => service.networks.some(({ id }) => networks.some((own) => own.id === id)))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  const siblings = visible.filter((service) => stack !== undefined && service.stack === stack)
  const found = new Map<string, Variable>()
  for (const each of [...variablesOf(siblings, shortNameOf), ...variablesOf(visible, ({ name }) => name)])
    if (found.size < variablesMax && !found.has(each.variable)) found.set(each.variable, each)
  return [...found.values()]
}

/** Named ports come last, so that the port `admin` of `web` never hides the service `web-admin`. */
function variablesOf(services: readonly CatalogService[], nameOf: (service: CatalogService) => string): readonly Variable[] {
  const variable = (name: string): string => `SKEIN_SVC_${name.toUpperCase().replace(/\W/g, '_')}`
  const ports = services.flatMap((service) =>
    service.ports.filter(({ protocol }) => protocol === 'tcp').map(({ name }) => ({ service, portName: name })),
  )
  return [
    ...ports.map(({ service }) => ({ variable: variable(nameOf(service)), service: service.name })),
    ...ports.flatMap(({ service, portName }) =>
      portName === undefined ? [] : { variable: variable(`${nameOf(service)}_${portName}`), service: service.name, portName },
    ),
  ]
}
