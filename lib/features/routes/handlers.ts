/**
 * The RPC handlers that call the nodes' proxies. `routes.hold` makes them hold back a service's requests for a time,
 * `routes.confirm` waits until they serve the current routes, and `routes.why` traces a URL. None writes to the Raft log.
 */

import { SkeinError } from '../../base/errors.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import { taskHandlers } from '../../control/manager/api/tasks.js'
import { type Task, taskId } from '../../model/tasks/task.js'
import { isReachable } from '../../model/traffic/port.js'
import { targetOf } from '../../model/traffic/url-target.js'
import type { routeMethods } from '../../protocol/contract/routes.js'
import { namespaceView } from '../../protocol/store/namespace-view.js'
import { findService } from '../../protocol/store/queries.js'
import { certificateDeps } from './certificates.js'
import { confirmRoutes, mayServeWithoutPeer } from './confirm.js'

export function routeHandlers(
  deps: ControlDeps,
  acmeFailure: (host: string) => string | undefined,
): Handlers<keyof typeof routeMethods> {
  const { store, proxies } = deps
  const errorsOf = (service: string): string | undefined => {
    const problem = deps.features().offers.openProblem(`route/${service}`)
    return problem && `${problem.unknown ? 'last known: ' : ''}${problem.detail || problem.title}`
  }
  const tasks = taskHandlers(deps)
  return {
    'routes.hold': async ({ ref, forMs }, context) => {
      const { id, spec, specVersion } = findService(namespaceView(store.view(), context), ref)
      if (!isReachable(store.view().spec(id, specVersion)?.task ?? {})) {
        const message = `service ${spec.name} has no routes or ports, so there are no requests to hold`
        throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'hold', reason: 'not-applicable' })
      }
      const responses = await proxies.callAll({ type: 'hold', service: id, forMs })
      const missed = responses.filter(({ node, problem }) => problem !== undefined && node.state !== 'down')
      return { service: spec.name, unconfirmed: missed.map(({ node }) => node.name) }
    },
    'routes.confirm': async ({ services, withinMs }, context) => {
      const view = store.view()
      // A service that was removed meanwhile has no routes to confirm.
      const routed = services.filter(
        (id) => namespaceView(view, context).service(id) !== undefined && deps.catalogEntry(id)?.routes,
      )
      const nodes = routed.length === 0 ? [] : [...view.nodes()]
      const node = (id: string) => store.view().node(id)
      const problems = await confirmRoutes({ ...deps, node }, nodes, { services: routed, withinMs })
      const withoutPeer = [...view.nodes()].filter(mayServeWithoutPeer).map(({ name }) => name)
      return { problems, ...(withoutPeer.length > 0 && { withoutPeer }) }
    },
    'routes.why': async ({ url, addresses }, baseContext) => {
      // A URL names no namespace, so the cluster's admin follows it into any.
      const context: CallContext = baseContext.isClusterWide ? { ...baseContext, seesAll: true } : baseContext
      const { walkUrl } = await import('./walk-url.js')
      const explain = async (task: Task): Promise<string> => (await tasks['tasks.why']({ ref: taskId(task) }, context)).text
      const steps = await walkUrl(
        {
          ...certificateDeps(deps),
          visibility: context,
          proxies,
          isUndiallable: (node) => deps.survey.book.isUndiallable(node),
          load: (node) => deps.load(node),
          hasLeader: deps.leaderNode() !== undefined,
          acmeFailure,
          explain,
          errorsOf,
        },
        targetOf(url),
        addresses,
      )
      const broken = steps.find(({ state }) => state === 'broken')
      return { url, steps, ...(broken && { broken }) }
    },
  }
}
