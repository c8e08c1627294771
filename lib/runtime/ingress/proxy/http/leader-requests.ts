/**
 * Handles the leader's requests to a node's proxy: pausing a service's traffic (a hold), serving ACME challenges, reporting
 * canary results, idle times and task addresses, and the connectivity checks of `skein why`. A failed check responds with a
 * `problem`.
 */
import { once } from 'node:events'
import { networkInterfaces } from 'node:os'
import { addAbortSignal } from 'node:stream'
import { messageOf } from '../../../../base/errors.js'
import { endProbe } from '../../../../base/net/end-probe.js'
import { routesDigest } from '../../../../model/traffic/routes-digest.js'
import type { ProxyRequest, ProxyResponse } from '../../../../protocol/contract/peers/proxy.js'
import { findPort } from '../../../discovery/index.js'
import type { ProxyContext } from '../context.js'
import type { DirectConnections } from '../drains.js'
import { idleMsOf } from '../idle.js'
import { describeRefusedPort, listenersOfContainer } from './container-listeners.js'
import type { HttpRoutes } from './http-routes.js'

type RequestOf<Type> = Extract<ProxyRequest, { type: Type }>

const probeMs = 1_500

export async function handleLeaderRequest(
  context: ProxyContext,
  http: HttpRoutes,
  virtual: DirectConnections & { addressesOf(tasks: readonly string[]): Promise<ProxyResponse> },
  request: ProxyRequest,
): Promise<ProxyResponse> {
  switch (request.type) {
    case 'hold':
      context.dialer.holds.set(request.service, request.forMs)
      return {}
    case 'challenge':
      http.setChallenge(request.host, request.token, request.answer)
      return await checkListener(context, http, { type: 'listener', scheme: 'http', port: http.ports.http })
    case 'listener':
      return await checkListener(context, http, request)
    case 'routes':
      return await checkRoutes(context, http, request)
    case 'canaries':
      return { canaries: context.dialer.canaries.reports() }
    case 'idle':
      // With `holdMs`, the leader is about to scale these services to zero, so their new clients must wait.
      for (const service of request.services) context.sleepers.hold(service, request.holdMs ?? 0)
      return { idleMs: await idleMsOf(context, virtual, request.services) }
    case 'addresses':
      return await virtual.addressesOf(request.tasks)
    case 'tunnel':
      return await probeTunnel(context, request)
    case 'probe':
      return await probe(context, request)
  }
}

/**
 * Checks that this node listens on a service's published port, or else on the port for HTTP routes. Also returns the addresses
 * for that port.
 */
async function checkListener(context: ProxyContext, http: HttpRoutes, request: RequestOf<'listener'>): Promise<ProxyResponse> {
  const { port, scheme, service } = request
  const published = context.catalog
    .service(service ?? '')
    ?.ports.find((each) => each.published === port && each.protocol === 'tcp')
  const address = published?.address ?? context.publishAddress()
  const own = Object.values(networkInterfaces()).flatMap((each = []) => each.map((info) => info.address))
  const addresses = address === undefined || address === '0.0.0.0' || address === '::' ? own : [address]
  if (published?.mode === 'host') {
    const hasTask = [...context.local.all.values()].some((task) => task.service === service)
    return hasTask ? { addresses } : { addresses, problem: 'the port is in host mode, and no task of the service runs here' }
  }
  const status = await context.listeners.status(published ? 'published' : 'http', { port, protocol: 'tcp', address })
  if (status.state === 'failed') return { addresses, problem: status.why }
  if (status.state !== 'closed' && (published || http.ports[scheme] === port)) return { addresses }
  if (published) return { addresses, problem: 'the peer is stopping' }
  return { addresses, problem: http.closedReason(scheme) ?? `it serves ${scheme} routes on port ${http.ports[scheme]}` }
}

/** Checks that the proxy has the same routes for these services as the leader, and listens for them. */
async function checkRoutes(context: ProxyContext, http: HttpRoutes, { services }: RequestOf<'routes'>): Promise<ProxyResponse> {
  const { catalog, listeners } = context
  if (http.ports.http === 0 && http.ports.https === 0) return {}
  if (services.some(({ id, digest }) => routesDigest(catalog.service(id)) !== digest))
    return { problem: 'its proxy has not received the routes' }
  const hasTls = services.some(({ id }) => catalog.service(id)?.routes?.some(({ tls }) => tls))
  for (const scheme of hasTls ? (['http', 'https'] as const) : (['http'] as const)) {
    if (http.closedReason(scheme) !== undefined) continue
    const status = await listeners.status('http', http.claimOf(scheme))
    if (status.state === 'failed') return { problem: status.why }
    if (status.state === 'closed') return { problem: `its proxy does not listen on port ${http.ports[scheme]}` }
  }
  return {}
}

/** Checks that this node can connect to a task, through the proxy of the task's node. */
async function probeTunnel({ catalog, dialer }: ProxyContext, { task: id, port }: RequestOf<'tunnel'>): Promise<ProxyResponse> {
  const task = catalog.task(id)
  if (task === undefined) throw new Error('it does not know the task yet')
  const open = () => dialer.open(task, { service: task.service, port })
  try {
    // A new tunnel may take longer than one attempt.
    void endProbe(await open().catch(open), probeMs)
    return {}
  } catch (error) {
    return { problem: messageOf(error) }
  }
}

/** Checks that a task on this node accepts connections on the port. */
async function probe({ local }: ProxyContext, { task, port }: RequestOf<'probe'>): Promise<ProxyResponse> {
  const { ports = [], ownHost } = local.all.get(task) ?? {}
  const number = findPort(ports, port)?.at.port ?? port.target ?? 0
  try {
    const stream = addAbortSignal(AbortSignal.timeout(probeMs), local.connect(task, port, 'tcp'))
    await once(stream, 'connect')
    void endProbe(stream, probeMs)
    return {}
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ABORT_ERR') return { problem: `port ${number} accepts no connection within ${probeMs} ms` }
    if (code !== 'ECONNREFUSED') return { problem: messageOf(error) }
    return { problem: describeRefusedPort(port, number, ownHost === undefined ? [] : await listenersOfContainer(task, ownHost)) }
  }
}
