/**
 * Lets the pairwise tests update a service as the Docker CLI would, by calling the handler of skein's Docker-compatible API
 * directly, without HTTP.
 */
import { SkeinError } from '../../../../lib/base/errors.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import { DockerError } from '../../../../lib/frontends/docker-api/errors.js'
import { QueryParams } from '../../../../lib/frontends/docker-api/query.js'
import { dockerApiDeps } from '../../../../lib/frontends/docker-api/serve.js'
import { withValue } from '../../../../lib/frontends/docker-api/service-spec/field.js'
import { toDocker } from '../../../../lib/frontends/docker-api/service-spec/translate.js'
import { updateService } from '../../../../lib/frontends/docker-api/services/service-writes.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { PairSimulation } from './simulation.js'

/** Sends what Docker's API can express of `spec` as the client's own spec, as `docker stack deploy` does. */
export async function deployWithDocker(
  { cluster, time }: PairSimulation,
  { id, version, desired }: Service,
  spec: ServiceSpec,
): Promise<Service> {
  const finished = new AbortController()
  const { signal } = finished
  const sent = withValue(toDocker({ spec, desired }), 'TaskTemplate.Runtime', undefined)
  try {
    await updateService(dockerApiDeps({ cluster, node: undefined, clock: time.clock, logger: silentLogger, stopping: signal }), {
      ref: id,
      query: new QueryParams(`version=${version}`),
      // Docker API version 1.50.
      minor: 50,
      signal,
      call: { signal },
      header: () => undefined,
      body: async (reader) => reader(sent, ''),
    })
    return await cluster.services.get(id)
  } catch (error) {
    throw error instanceof DockerError ? new SkeinError('ERR_SKEIN_PRECONDITION', error.message, { what: 'update' }) : error
  } finally {
    finished.abort()
  }
}
