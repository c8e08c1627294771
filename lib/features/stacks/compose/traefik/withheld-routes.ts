/**
 * Rejects a deploy that would take a live site offline. A route is "withheld" when its Traefik labels cannot be converted safely.
 * If such a route is being served now, the user must decide about it in `x-skein-routes`.
 */
import { SkeinError } from '../../../../base/errors.js'
import type { ServiceSpec } from '../../../../model/spec/service.js'
import type { Note } from '../../../../model/stacks/note.js'
import { type Route, routeKey } from '../../../../model/traffic/http-route.js'
import type { DeployPlan } from '../deploy-plan.js'
import { keysOf } from '../service/route-options.js'

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION with the `x-skein-routes` to write */
export function rejectLostRoutes(notes: readonly Note[], plan: DeployPlan<{ readonly spec: ServiceSpec }>): void {
  const keysIn = (specs: readonly ServiceSpec[]) => new Set(specs.flatMap(({ routes = [] }) => routes.map(routeKey)))
  const before = keysIn([...plan.update.map(({ current }) => current), ...plan.remove].map(({ spec }) => spec))
  const after = keysIn([...plan.create, ...plan.update.map(({ spec }) => spec)])
  const rejections = notes.flatMap(({ path, withheld }) => {
    const lost = withheld?.keys.filter((key) => before.has(key) && !after.has(key)) ?? []
    if (withheld === undefined || lost.length === 0) return []
    const list = `[${withheld.routes.map(yamlOf).join(', ')}]`
    return `${lost.join(', ')} is served now, and would lose its route because of ${path}. To keep it public, give that service \`x-skein-routes: ${list}\``
  })
  if (rejections.length === 0) return
  const message = `${rejections.join('. ')}. To close a route, leave it out of that list, which may be empty; nothing was changed`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'routes', reason: 'misconfigured' })
}

function yamlOf({ host, path, port, stripPath, tls, ...options }: Route): string {
  const fields = Object.entries(keysOf({ host, path, port, stripPath, tls, ...options })).filter(
    ([, value]) => value !== undefined,
  )
  // In a stack file, a single dollar sign begins a variable.
  return `{ ${fields.map(([key, value]) => `${key}: ${JSON.stringify(value).replaceAll('$', '$$$$')}`).join(', ')} }`
}
