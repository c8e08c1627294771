/**
 * Makes the two Docker API requests of `docker service update` in the simulated cluster. Real sockets cannot be used in virtual
 * time, so it calls the route handlers directly.
 */
import { silentLogger } from '../../../../lib/base/logger.js'
import { routerOf } from '../../../../lib/frontends/docker-api/http/router.js'
import { dockerApiDeps } from '../../../../lib/frontends/docker-api/serve.js'
import { serviceRoutes } from '../../../../lib/frontends/docker-api/services/services.js'
import type { Operator } from './operator.js'
import { noteLabel } from './programs.js'
import type { Outcome } from './terminal.js'

export async function relabelWithDocker({ sim, terminal }: Operator, service: string, label: string): Promise<Outcome> {
  const [{ cluster }, { clock }, { signal }] = [terminal, sim.time, new AbortController()]
  const find = routerOf(serviceRoutes(dockerApiDeps({ cluster, node: undefined, clock, logger: silentLogger, stopping: signal })))
  const request = async (method: string, url: string, sent?: unknown) => {
    const { route, ...parts } = find(method, url)
    const response = await route.handle({
      ...parts,
      signal,
      call: { signal },
      header: () => undefined,
      body: async (read) => read(sent, ''),
    })
    return JSON.parse(JSON.stringify(response)).json
  }
  sim.record(`$ docker service update --container-label-add ${noteLabel}=${label} ${service}`)
  const updated = await terminal.call('service update', async () => {
    const { Version, Spec } = await request('GET', `/services/${service}`)
    Spec.TaskTemplate.ContainerSpec.Labels[noteLabel] = label
    await request('POST', `/services/${service}/update?version=${Version.Index}`, Spec)
  })
  return updated.isDone ? await terminal.run(`rollout status --wait ${service}`) : updated
}
