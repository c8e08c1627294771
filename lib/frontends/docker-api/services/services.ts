/**
 * The Docker API's `/services` routes: list, create, inspect, update and remove. Service logs are served with the container
 * routes.
 */
import { modeName } from '../../../model/spec/mode.js'
import { badRequest } from '../errors.js'
import { type ApiRoute, type DockerApiDeps, empty, json, route } from '../route.js'
import { presentService, type TranslatedService } from './present-service.js'
import { serviceTranslatorOf } from './service-translator.js'
import { createService, rollBackService, updateService } from './service-writes.js'

export function serviceRoutes(deps: DockerApiDeps): readonly ApiRoute[] {
  const services = serviceTranslatorOf(deps)
  const present = async (found: readonly TranslatedService[], options: { insertDefaults?: boolean; status?: boolean }) => {
    const addressOf = await deps.addresses.of(
      found.flatMap(({ service, spec }) => (spec.EndpointSpec?.Mode === 'dnsrr' ? [] : service)),
    )
    return found.map((translated) => presentService(translated, options, addressOf(translated.service)))
  }
  return [
    route('GET /services', async ({ query }) => {
      const filters = query.filters(['id', 'name', 'label', 'mode', 'runtime'])
      const found = await services.list(
        ({ id, name, spec }) =>
          filters.prefix('id', id) &&
          filters.prefix('name', name) &&
          filters.labels('label', spec.labels ?? {}) &&
          filters.exact('mode', modeName(spec.mode)) &&
          filters.exact('runtime', 'container'),
      )
      return json(await present(found, { status: query.flag('status') }))
    }),
    route('POST /services/create', async (request) => {
      const { id, warnings } = await createService(deps, request)
      return json({ ID: id, Warnings: warnings.length === 0 ? undefined : warnings }, 201)
    }),
    route('GET /services/{id}', async ({ ref, query }) => {
      const translated = await services.get(ref)
      // Record what the client has seen, so that `/tasks` does not report success after a rollback that it has missed.
      services.awaited.inspected(translated.service)
      return json((await present([translated], { insertDefaults: query.flag('insertDefaults') }))[0])
    }),
    route('POST /services/{id}/update', async (request) => {
      const rollback = request.query.text('rollback')
      if (!['', 'none', 'previous'].includes(rollback)) throw badRequest(`unrecognized rollback option ${rollback}`)
      const warnings = await (rollback === 'previous' ? rollBackService : updateService)(deps, request)
      return json({ Warnings: warnings.length === 0 ? null : warnings })
    }),
    route('DELETE /services/{id}', async ({ ref, call }) => {
      await deps.cluster.services.remove(ref, call)
      return empty()
    }),
  ]
}
