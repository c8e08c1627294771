/** The Docker API's `/nodes` routes: list, inspect, update and remove. */
import { isSkeinError } from '../../base/errors.js'
import { checkLabels } from '../../model/nodes/check-node.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { mapOf, string, struct } from './decode.js'
import { badRequest, outOfSequence, rpcError } from './errors.js'
import { dockerNodeOf } from './node-json.js'
import { type ApiRequest, type ApiRoute, type DockerApiDeps, empty, json, route } from './route.js'
import { labelChange, UpdateQueue } from './services/updates.js'
import { trustOf } from './trust.js'

/** `Name` is ignored: a node keeps the name that it joined with. */
const nodeSpec = struct({ Name: string, Labels: mapOf(string), Role: string, Availability: string })
const availabilityCalls = { active: 'activate', pause: 'pause', drain: 'drain' } as const

/** The refusal of an eviction names flags that `docker node update` lacks. */
function adviseOn(command: string): (error: unknown) => never {
  return (error) => {
    if (!isSkeinError(error, 'ERR_SKEIN_PRECONDITION') || !['stranded', 'data-left'].includes(error.detail.reason ?? ''))
      throw error
    throw rpcError('FailedPrecondition', `${error.message}; Docker has no such flag, so use skein node ${command}`)
  }
}

export function nodeRoutes(deps: DockerApiDeps): readonly ApiRoute[] {
  const { cluster, reads } = deps
  const readTlsInfo = trustOf(deps)
  const updates = new UpdateQueue()
  const all = async (): Promise<readonly Node[]> => (await reads.get('nodes', () => cluster.nodes.list())).items

  /** Scripts also name a node by its host, which is not always its name. */
  async function find(ref: string, call: Call): Promise<Node> {
    try {
      return await cluster.nodes.get(ref, call)
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
      const [first, ...more] = (await all()).filter(({ description }) => description?.hostname === ref)
      if (more.length > 0) throw badRequest(`node ${ref} is ambiguous (${more.length + 1} matches found)`)
      if (first === undefined) throw error
      return first
    }
  }

  async function list({ query }: ApiRequest) {
    const filters = query.filters(['id', 'name', 'label', 'node.label', 'role', 'membership'])
    for (const role of filters.values('role')) oneOf('role filter', role, ['manager', 'worker'])
    for (const membership of filters.values('membership')) oneOf('membership filter', membership, ['accepted', 'pending'])
    const [nodes, trust] = await Promise.all([all(), readTlsInfo()])
    const found = nodes.filter(
      ({ id, name, role, labels }) =>
        filters.prefix('id', id) &&
        filters.prefix('name', name) &&
        filters.some('role', (value) => value.toLowerCase() === role) &&
        filters.some('membership', (value) => value.toLowerCase() === 'accepted') &&
        filters.labels('node.label', labels) &&
        filters.labels('label', {}), // the labels of an engine, which skein does not read
    )
    return json(found.map((node) => dockerNodeOf(node, trust.ofNode(node))))
  }

  async function update({ ref, query, body, call }: ApiRequest) {
    const { Labels = {}, Role = '', Availability = '' } = await body(nodeSpec)
    const version = query.version('node')
    const role = oneOf('Role', Role, ['manager', 'worker'])
    const availability = oneOf('Availability', Availability, ['active', 'pause', 'drain'])
    checkLabels(Labels)
    const { id } = await find(ref, call)
    // Updates of one node run one at a time, so that two requests with the same version cannot both pass the check.
    await updates.take(id, async () => {
      const node = await cluster.nodes.get(id, call)
      if (node.version !== version) throw outOfSequence()
      // The changes that the cluster most often refuses come first, so that a rejection leaves the labels alone.
      if (role !== (node.becoming ?? node.role)) await cluster.nodes[role === 'manager' ? 'promote' : 'demote'](id, call)
      if (availability !== node.availability)
        await cluster.nodes[availabilityCalls[availability]](id, call).catch(adviseOn(`drain ${node.name}`))
      await cluster.nodes.label(id, labelChange(node.labels, Labels), call).catch(adviseOn(`label ${node.name}`))
    })
    return empty()
  }

  async function remove({ ref, query, call }: ApiRequest) {
    const { id, role, becoming } = await find(ref, call)
    // Scripts for Swarm count on `force` never removing a manager that runs.
    const isManager = (becoming ?? role) === 'manager'
    await cluster.nodes.remove(id, { ...call, force: query.flag('force') && !isManager }).catch((error: unknown) => {
      if (!isSkeinError(error, 'ERR_SKEIN_PRECONDITION')) throw error
      const ofManager = 'is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal'
      if (isManager) throw rpcError('FailedPrecondition', `node ${id} ${ofManager}`)
      if (error.detail.what !== 'node is not down') throw error
      throw rpcError('FailedPrecondition', `node ${id} is not down and can't be removed`)
    })
    return empty()
  }

  return [
    route('GET /nodes', list),
    route('GET /nodes/{id}', async ({ ref, call }) => {
      const [node, trust] = await Promise.all([find(ref, call), readTlsInfo()])
      return json(dockerNodeOf(node, trust.ofNode(node)))
    }),
    route('POST /nodes/{id}/update', update),
    route('DELETE /nodes/{id}', remove),
  ]
}

function oneOf<const Choice extends string>(what: string, input: string, choices: readonly Choice[]): Choice {
  const choice = choices.find((each) => each === input.toLowerCase())
  if (choice !== undefined) return choice
  throw badRequest(`invalid ${what}: ${JSON.stringify(input)}`)
}
