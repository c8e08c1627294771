/** The Docker API's `/networks` routes: list, inspect, create, remove and prune. */
import { isSkeinError } from '../../base/errors.js'
import { isRoutedStack, routedStackLabel } from '../../model/stacks/routed-stack.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { defaultNetwork } from '../../model/traffic/network.js'
import type { Call } from '../../protocol/contract/call.js'
import type { NetworkSpec } from '../../protocol/contract/networks.js'
import { badRequest, DockerError, notFound, rpcError } from './errors.js'
import { usersIn } from './in-use.js'
import {
  type DockerNetwork,
  dockerNetworkOf,
  isPredefined,
  networkCreate,
  networkSpecOf,
  predefinedNetworks,
} from './network-json.js'
import { QueryParams } from './query.js'
import { type ApiRequest, type ApiRoute, type DockerApiDeps, empty, json, route } from './route.js'

const unitMs: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000 }

export function networkRoutes({ cluster, clock, reads }: DockerApiDeps): readonly ApiRoute[] {
  /** A network of the cluster hides a predefined one of the same name. */
  async function all(): Promise<readonly DockerNetwork[]> {
    const { items } = await reads.get('networks', () => cluster.networks.list())
    const defaultCreatedAt = items.find(({ name }) => name === defaultNetwork.name)?.createdAt ?? new Date(0)
    const others = predefinedNetworks(defaultCreatedAt).filter(({ Name }) => !items.some(({ name }) => name === Name))
    return [...items.map(dockerNetworkOf), ...others]
  }

  async function namesInUse(call: Call): Promise<ReadonlySet<string>> {
    return new Set((await cluster.services.list({}, call)).items.flatMap(({ spec }) => spec.task.networks ?? []))
  }

  async function list({ query, call }: ApiRequest) {
    const filters = query.filters(['id', 'name', 'driver', 'scope', 'type', 'label', 'dangling'])
    for (const type of filters.values('type'))
      if (type !== 'builtin' && type !== 'custom') throw badRequest(`invalid filter: 'type'='${type}'`)
    const dangling = filters.flag('dangling')
    const used = dangling === undefined ? undefined : await namesInUse(call)
    const found = (await all()).filter(
      (network) =>
        filters.pattern('id', network.Id) &&
        filters.pattern('name', network.Name) &&
        filters.exact('driver', network.Driver) &&
        filters.exact('scope', network.Scope) &&
        filters.exact('type', isBuiltIn(network) ? 'builtin' : 'custom') &&
        filters.labels('label', network.Labels ?? {}) &&
        (used === undefined || dangling === (!isBuiltIn(network) && !used.has(network.Name))),
    )
    return json(found)
  }

  async function inspect({ ref, query, call }: ApiRequest) {
    const network = isPredefined(ref)
      ? (await all()).find(({ Name }) => Name === ref)
      : dockerNetworkOf(await cluster.networks.get(ref, call))
    const scope = query.text('scope')
    // `docker service create --network host` looks up the host network with the scope `swarm`.
    if (network?.Driver === 'host' && scope === 'swarm') return json({ ...network, Scope: scope, Containers: null })
    if (network === undefined || (scope !== '' && scope !== network.Scope)) throw notFound('network', ref)
    return json({ ...network, Containers: null })
  }

  async function create({ body, call }: ApiRequest) {
    const { spec, warnings } = networkSpecOf(await body(networkCreate))
    const { id } = await cluster.networks.create(await withRoutingOfStack(spec, call), call)
    return json({ Id: id, Warning: warnings.join('; ') }, 201)
  }

  /**
   * If `docker stack deploy` adds a network to a stack that uses routed networks, the new one is routed too. On a routed network,
   * each container's address works on every node.
   */
  async function withRoutingOfStack(spec: NetworkSpec, call: Call): Promise<NetworkSpec> {
    const stack = spec.labels?.[stackLabel]
    if (stack === undefined || !isRoutedStack(stack, (await cluster.networks.list({}, call)).items)) return spec
    return { ...spec, routed: true, labels: { ...spec.labels, [routedStackLabel]: 'true' } }
  }

  async function remove({ ref, call }: ApiRequest) {
    await cluster.networks.remove(ref, call).catch((error: unknown) => {
      const use = usersIn(error)
      if (use !== undefined) throw rpcError('FailedPrecondition', `network ${use.name} is in use by service ${use.users}`)
      const isRetained =
        (isPredefined(ref) && isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) ||
        (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === 'network is the default')
      throw isRetained ? new DockerError(403, `${ref} is a pre-defined network and cannot be removed`) : error
    })
    return empty(204)
  }

  async function prune({ query, call }: ApiRequest) {
    const filters = query.filters(['label', 'label!', 'until'])
    const untilMs = Math.min(...filters.values('until').map((text) => timeOf(text, clock.wallMs())))
    const [networks, used] = await Promise.all([all(), namesInUse(call)])
    const NetworksDeleted: string[] = []
    for (const network of networks) {
      const labels = network.Labels ?? {}
      const isSpared = filters.values('label!').length > 0 && filters.labels('label!', labels)
      if (isBuiltIn(network) || used.has(network.Name) || isSpared || !filters.labels('label', labels)) continue
      if (Date.parse(network.Created) > untilMs) continue
      try {
        await cluster.networks.remove(network.Id, call)
        NetworksDeleted.push(network.Name)
      } catch (error) {
        if (usersIn(error) === undefined && !isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
      }
    }
    return json({ NetworksDeleted })
  }

  return [
    route('GET /networks', list),
    route('POST /networks/create', create),
    route('POST /networks/prune', prune),
    route('GET /networks/{id}', inspect),
    route('DELETE /networks/{id}', remove),
  ]
}

function isBuiltIn({ Id, Name }: DockerNetwork): boolean {
  return Name === defaultNetwork.name || isPredefined(Id)
}

/** A time ago such as `1h30m`, a date, or seconds since 1970. @throws {DockerError} 400 */
function timeOf(text: string, nowMs: number): number {
  if (/^(?:\d{1,9}[hms]){1,3}$/.test(text))
    return [...text.matchAll(/(\d+)(\w)/g)].reduce((ms, [, count, unit = '']) => ms - Number(count) * (unitMs[unit] ?? 0), nowMs)
  if (/^\d{4}-/.test(text) && !Number.isNaN(Date.parse(text))) return Date.parse(text)
  return new QueryParams(`until=${encodeURIComponent(text)}`).time('until')?.getTime() ?? 0
}
