/** Shows the tasks of all nodes as the containers of one engine. */

import { badRequest } from '../errors.js'
import { type ApiRoute, type DockerApiDeps, json, route } from '../route.js'
import { containerFilterTerms, filterContainers } from './choose.js'
import { endRoutes } from './ends.js'
import { execRoutes } from './exec.js'
import { ContainerFinder } from './finder.js'
import { logRoutes } from './logs.js'
import { detailsOf, summaryOf } from './present.js'
import { statsRoute } from './stats.js'

export function containerRoutes(deps: DockerApiDeps): readonly ApiRoute[] {
  const { cluster, clock, reads, addresses } = deps
  const finder = new ContainerFinder(deps)
  const networkIds = async (): Promise<ReadonlyMap<string, string>> =>
    new Map((await reads.get('networks', () => cluster.networks.list())).items.map(({ name, id }) => [name, id]))
  return [
    route('GET /containers/json', async ({ query }) => {
      const [filters, limit] = [query.filters(containerFilterTerms), query.text('limit')]
      if (!/^(?:-?\d+)?$/.test(limit)) throw badRequest(`strconv.Atoi: parsing ${JSON.stringify(limit)}: invalid syntax`)
      const [containers, networks] = await Promise.all([finder.all(), networkIds()])
      const found = filterContainers(containers, { filters, all: query.flag('all'), limit: Math.max(0, Number(limit)), networks })
      const addressOf = await addresses.of(found.map(({ task }) => task))
      const nowMs = clock.wallMs()
      return json(found.map((container) => summaryOf(container, { address: addressOf(container.task), networks }, nowMs)))
    }),
    route('GET /containers/{id}/json', async (request) => {
      const [container, networks] = await Promise.all([finder.find(request), networkIds()])
      const addressOf = await addresses.of([container.task])
      return json(detailsOf(container, { address: addressOf(container.task), networks }))
    }),
    statsRoute(deps, finder),
    ...endRoutes(deps, finder),
    ...execRoutes(deps, finder),
    ...logRoutes(deps, finder),
  ]
}
