/** Every resource of the API, in the order in which paths are tried. */

import { containerRoutes } from './containers/routes.js'
import { distributionRoutes } from './distribution.js'
import { eventRoutes } from './events.js'
import { inventoryRoutes } from './inventory.js'
import { networkRoutes } from './networks.js'
import { nodeRoutes } from './nodes.js'
import { payloadRoutes } from './payloads.js'
import type { ApiRoute, DockerApiDeps } from './route.js'
import { serviceRoutes } from './services/services.js'
import { taskRoutes } from './services/tasks.js'
import { swarmRoutes } from './swarm.js'
import { systemRoutes } from './system.js'
import { unsupportedRoutes } from './unsupported.js'

const resources: readonly ((deps: DockerApiDeps) => readonly ApiRoute[])[] = [
  systemRoutes,
  swarmRoutes,
  nodeRoutes,
  serviceRoutes,
  taskRoutes,
  containerRoutes,
  payloadRoutes,
  networkRoutes,
  inventoryRoutes,
  eventRoutes,
  distributionRoutes,
  // The rejections match whole families of paths, so they come last.
  unsupportedRoutes,
]

export function allRoutes(deps: DockerApiDeps): readonly ApiRoute[] {
  return resources.flatMap((routesOf) => routesOf(deps))
}
