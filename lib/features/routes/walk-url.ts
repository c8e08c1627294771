/**
 * The manager's side of `skein why URL`: checks each step of a request's path, from the DNS name through the listening node,
 * route and certificate to a healthy task and its port. It continues past a broken step where the next one can still be
 * evaluated.
 */

import { presentMode } from '../../control/manager/api/present/present-mode.js'
import { listProblems, type NodeProxies, type NodeProxyResponse } from '../../control/manager/proxies.js'
import { unreadyTasksOf } from '../../control/orchestrator/index.js'
import { type LegacyPathStepReason, legacyPathStepText, withoutPublisher } from '../../model/legacy-text/path-step.js'
import { isContainer } from '../../model/nodes/driver-abilities.js'
import type { Node } from '../../model/nodes/node.js'
import { isFailing } from '../../model/spec/health.js'
import type { Service } from '../../model/spec/service.js'
import { openCanaryOf } from '../../model/tasks/canary.js'
import type { Task } from '../../model/tasks/task.js'
import { taskId } from '../../model/tasks/task.js'
import { canSee, defaultNamespace, type Visibility } from '../../model/tenants/namespace.js'
import { RouteIndex, routeKey } from '../../model/traffic/http-route.js'
import type { ResolvedPort, TaskPort } from '../../model/traffic/port.js'
import type { UrlTarget } from '../../model/traffic/url-target.js'
import type { PathStep } from '../../protocol/contract/routes.js'
import { type NamespaceView, namespaceView } from '../../protocol/store/namespace-view.js'
import { allRoutes, type OwnedRoute } from '../../protocol/store/resources/service/http-routes.js'
import {
  type ServedRoute,
  servedPemOf,
  servedRoutes,
  servedSpecOf,
} from '../../protocol/store/resources/service/served-routes.js'
import type { StoreView } from '../../protocol/store/view.js'
import { type CertificateDeps, certificateFault, validityOf } from './certificates.js'
import { evaluateName, isAt } from './name-step.js'
import { optionSteps } from './option-steps.js'
import { type TunnelDeps, tunnelSteps } from './tunnel-step.js'

export interface WalkDeps extends CertificateDeps, TunnelDeps {
  /** Routes, ports and services that the caller may not see count as missing. */
  readonly visibility: Visibility
  readonly proxies: Pick<NodeProxies, 'call' | 'callAll'>
  /** Waking a service is a write, so it needs a leader. */
  readonly hasLeader: boolean
  acmeFailure(host: string): string | undefined
  explain(task: Task): Promise<string>
  /** What the list of problems says about the service's requests. */
  errorsOf(service: string): string | undefined
}

interface Backend {
  readonly service: Service
  readonly port: TaskPort
}

const probedTasksMax = 32

function pathStep(step: PathStep['step'], state: PathStep['state'], what: string | LegacyPathStepReason): PathStep {
  return typeof what === 'string' ? { step, state, text: what } : { step, state, text: legacyPathStepText(what), reason: what }
}

export async function walkUrl(deps: WalkDeps, target: UrlTarget, addresses: readonly string[]): Promise<readonly PathStep[]> {
  const { view, proxies, visibility } = deps
  const served = servedRoutes(view)
  const seen = namespaceView(view, visibility)
  const routes = served.filter(({ service }) => canSee(visibility, service))
  const { scheme, host, port, path } = target
  // A certificate serves all routes of its host, whichever namespace has it.
  const [index, fullIndex] = [new RouteIndex(routes), new RouteIndex(served)]
  const route = index.find(host, path)
  const inner = addresses.length === 0 && route?.host !== host ? namedBackend(view, seen, target) : undefined
  if (inner !== undefined)
    return [
      pathStep('name', 'ok', `${host} names service ${inner.service.spec.name}, for tasks and apps only`),
      ...(await walkTasks(
        deps,
        inner,
        [...view.nodes()].filter(({ state }) => state === 'ready'),
      )),
    ]

  const published = publishedBackend(view, seen, port)
  const allResponses = await proxies.callAll({
    type: 'listener',
    scheme,
    port,
    ...(published && { service: published.service.id }),
  })
  const responses = visibility.namespace === defaultNamespace ? allResponses : allResponses.map(withoutPortOwner)
  const reached = responses.filter((response) => addresses.some((address) => isAt(response, address)))
  const listeners = reached.length > 0 ? reached : responses
  const entries = listeners.flatMap(({ node, problem }) => (problem === undefined ? node : []))
  const steps = [evaluateName(host, addresses, reached), markUnknown(evaluateListeners(port, listeners), listeners)]
  if (published !== undefined) {
    steps.push(pathStep('route', 'ok', { code: 'published-port', port, service: published.service.spec.name }))
    return [...steps, ...(await walkTasks(deps, published, published.port.mode === 'host' ? [] : entries))]
  }
  const pending = pendingRoute(deps, target)
  if (route === undefined)
    return [
      ...steps,
      pending ? pathStep('route', 'broken', pending) : missingRoute(target, [...index.ofHost(host), ...routes], visibility),
    ]
  if (route.isClosed)
    return [
      ...steps,
      pathStep(
        'route',
        'broken',
        `${pending ?? `${route.host}${route.path} is changing hands`}; requests get 503 until then, because service ${route.service.spec.name} cannot apply its access rules`,
      ),
    ]

  const { service, portIndex } = route
  const isRedirected = scheme === 'http' && fullIndex.redirects(host, route)
  steps.push(
    pathStep(
      'route',
      pending ? 'warning' : 'ok',
      `${route.host}${route.path} goes to service ${service.spec.name}${isRedirected ? ', after a redirect to HTTPS' : ''}${pending ? `; ${pending}` : ''}`,
    ),
  )
  if (scheme === 'https' || isRedirected) steps.push(evaluateCertificate(deps, host, fullIndex.ofHost(host)))
  steps.push(...optionSteps(view, route))
  if (route.redirectTo !== undefined && route.redirectTo !== host) return steps
  return [...steps, ...(await walkTasks(deps, { service, port: portsOf(view, service)[portIndex] as TaskPort }, entries))]
}

/** Says which service will take the request once it is ready. */
function pendingRoute({ view, visibility }: WalkDeps, { host, path }: UrlTarget): string | undefined {
  const waits = (route: OwnedRoute): boolean =>
    route.service.served?.waiting?.some(({ address }) => address === routeKey(route)) === true
  const routes = allRoutes(view).filter(({ service }) => canSee(visibility, service))
  const next = new RouteIndex([...routes.filter(waits), ...routes]).find(host, path)
  return next && waits(next) ? `service ${next.service.spec.name} takes ${routeKey(next)} once it is ready` : undefined
}

function portsOf(view: StoreView, service: Service): readonly ResolvedPort[] {
  return servedSpecOf(view, service).ports
}

/** The service that `web` or `web.stack` names within the cluster. */
function namedBackend(view: StoreView, seen: NamespaceView, { host, port }: UrlTarget): Backend | undefined {
  const service = seen.serviceByName(host.split('.').reverse().join('_'))
  if (service === undefined) return undefined
  const declared = !isContainer(service.spec.task) ? portsOf(view, service).filter(({ protocol }) => protocol === 'tcp') : []
  return { service, port: declared.find(({ target }) => target === port) ?? declared[0] ?? { protocol: 'tcp', target: port } }
}

function publishedBackend(view: StoreView, seen: NamespaceView, number: number): (Backend & { port: ResolvedPort }) | undefined {
  for (const service of seen.services()) {
    const port = portsOf(view, service).find(({ published, protocol }) => published === number && protocol === 'tcp')
    if (port !== undefined) return { service, port }
  }
  return undefined
}

/** Removes from a proxy's error the name of the service that occupies the port, which a tenant may not see. */
function withoutPortOwner(response: NodeProxyResponse): NodeProxyResponse {
  return { ...response, problem: response.problem && withoutPublisher(response.problem) }
}

function evaluateListeners(port: number, responses: readonly NodeProxyResponse[]): PathStep {
  const count = responses.filter(({ problem }) => problem === undefined).length
  if (count === 0) return pathStep('listening node', 'broken', `no node listens on port ${port}: ${listProblems(responses)}`)
  const message = `port ${port} is open on ${count} of ${responses.length} nodes`
  return count === responses.length
    ? pathStep('listening node', 'ok', message)
    : pathStep('listening node', 'warning', `${message}; ${listProblems(responses)}`)
}

function missingRoute({ host, path, port }: UrlTarget, others: readonly OwnedRoute[], { namespace }: Visibility): PathStep {
  const known = [...new Set(others.map((route) => route.host + route.path))].slice(0, 5)
  const message = `no route matches ${host}${path}, and no service publishes port ${port}${namespace === defaultNamespace ? '' : ` in namespace ${namespace}`}`
  return pathStep('route', 'broken', known.length === 0 ? message : `${message}; there are routes for ${known.join(', ')}`)
}

function evaluateCertificate(
  { view, open, wallMs, acmeFailure, visibility }: WalkDeps,
  host: string,
  routes: readonly ServedRoute[],
): PathStep {
  if (!routes.some(({ tls }) => tls)) return pathStep('certificate', 'broken', `${host} has no certificate; set tls on its route`)
  const source = routes.find((route) => servedPemOf(view, route, open) !== undefined)
  const pem = source && servedPemOf(view, source, open)
  // Any client sees the certificate, but the errors of another namespace's orders are private.
  const failure = acmeFailure(routes.find(({ tls, service }) => tls === 'acme' && canSee(visibility, service))?.host ?? host)
  const isInterim = source?.service.served?.certificates?.some((each) => each.host === source.host)
  if (pem === undefined)
    return pathStep('certificate', 'broken', `${host} has no certificate yet: ${failure ?? 'it is being ordered'}`)
  const fault = certificateFault(pem, host, wallMs)
  const message = `the certificate ${fault ?? `is valid until ${new Date(validityOf(pem).toMs).toISOString()}`}`
  if (isInterim)
    return pathStep(
      'certificate',
      fault ? 'broken' : 'warning',
      `${message}, and serves until ACME has issued its replacement: ${failure ?? 'it is being ordered'}`,
    )
  return pathStep(
    'certificate',
    fault ? 'broken' : failure ? 'warning' : 'ok',
    failure ? `${message}; its renewal failed: ${failure}` : message,
  )
}

/** @param entries The nodes that take the request. */
async function walkTasks(deps: WalkDeps, { service, port }: Backend, entries: readonly Node[]): Promise<readonly PathStep[]> {
  const { view, proxies, explain, hasLeader } = deps
  const { name } = service.spec
  if (service.stopped)
    return [pathStep('healthy task', 'broken', `service ${name} is stopped; start it with skein service start ${name}`)]
  if (service.autoscaled?.replicas === 0)
    return [
      pathStep('healthy task', hasLeader ? 'ok' : 'broken', { code: 'asleep', service: service.spec.name, canWake: hasLeader }),
    ]
  const tasks = [...view.tasksOfService(service.id)]
  const canary = openCanaryOf(service)
  // A canary that gets 0% of the requests does not count as serving.
  const withheldFrom = canary?.percent === 0 ? canary.fromVersion : Number.POSITIVE_INFINITY
  const [unready, ...alsoUnready] = unreadyTasksOf(view, service.id)
  const healthy = tasks.flatMap((task) => {
    const node = view.node(task.node ?? '')
    const isServing =
      task.desired === 'running' && task.observed === 'running' && !isFailing(task) && task.specVersion < withheldFrom
    return isServing && node !== undefined && node.state !== 'down' ? [{ task: taskId(task), node }] : []
  })
  if (healthy.length === 0) {
    const latest = unready ?? tasks.findLast(({ desired }) => desired === 'running') ?? tasks.at(-1)
    const reason =
      latest === undefined ? (presentMode(view, service).why ?? 'it has no tasks; scale it up') : await explain(latest)
    return [pathStep('healthy task', 'broken', `service ${service.spec.name} has no healthy task: ${reason}`)]
  }
  const probed = healthy.slice(0, probedTasksMax)
  const probes = probed.map(({ task, node }) => proxies.call(node, { type: 'probe', task, port }))
  const responses = await Promise.all(probes)
  const accepting = probed.filter((_, at) => responses[at]?.problem === undefined)
  // If a node has timed out, the tunnel checks are skipped, because a third round of requests would miss the call's deadline.
  const targets = responses.some(({ isUnknown }) => isUnknown) ? [] : entries
  const errors = accepting.length === 0 ? undefined : deps.errorsOf(service.id)
  const has = `service ${service.spec.name} has ${healthy.length}`
  return [
    unready === undefined
      ? pathStep('healthy task', 'ok', has)
      : pathStep('healthy task', 'warning', `${has}, and ${alsoUnready.length + 1} not ready: ${await explain(unready)}`),
    markUnknown(evaluateProbes(responses), responses),
    ...(await tunnelSteps(deps, targets, accepting, port)),
    ...(errors === undefined ? [] : [pathStep('answer', 'warning', `${errors}; see skein status`)]),
  ]
}

function evaluateProbes(responses: readonly NodeProxyResponse[]): PathStep {
  const count = responses.filter(({ problem }) => problem === undefined).length
  if (count === 0) return pathStep('port', 'broken', listProblems(responses.slice(0, 1)))
  const message = `${count} of ${responses.length} tasks accept a connection`
  return count === responses.length
    ? pathStep('port', 'ok', message)
    : pathStep('port', 'warning', `${message}; ${listProblems(responses)}`)
}

/** Marks a failed step as unknown if its only failures are nodes that did not respond. */
function markUnknown(step: PathStep, responses: readonly NodeProxyResponse[]): PathStep {
  const isUnknown = step.state !== 'ok' && responses.every(({ problem, isUnknown }) => problem === undefined || isUnknown)
  return isUnknown ? { ...step, unknown: true, text: `not checked on ${listProblems(responses)}` } : step
}
