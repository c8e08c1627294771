import { SkeinError } from '../base/errors.js'
import type { Identity, LinkRole } from './identity.js'

/** The scope in which a role may call a verb: on `any` target, or only on its `own` node. */
export type Reach = 'any' | 'own'

type Row = Partial<Readonly<Record<LinkRole, Reach>>>

const everybody: Row = { manager: 'any', operator: 'any', worker: 'any', app: 'any' }
const operators: Row = { manager: 'any', operator: 'any' }
const ownNode: Row = { ...operators, worker: 'own' }
const peers: Row = { manager: 'any', worker: 'any' }
const managers: Row = { manager: 'any' }

/**
 * Permissions for calls over a link: verb → role → scope. Anything not listed is denied.
 * A worker's key shares a machine with untrusted tasks. So a worker may read, use the key-value store and report on its own node,
 * but never operate the cluster.
 */
export const permissions: Readonly<Record<string, Row>> = {
  // Newcomers, and members that ask for another certificate.
  'join.join': { newcomer: 'any' },
  'join.meet': { newcomer: 'any' },
  'join.credential': { newcomer: 'any', worker: 'any', manager: 'any' },
  'join.managers': { ...everybody, newcomer: 'any', returning: 'any', demoted: 'any' },
  'join.renew': { manager: 'own', worker: 'own', returning: 'own', demoted: 'own' },
  'join.trust': { ...peers, returning: 'any', demoted: 'any' },

  // Reading.
  'control.status': everybody,
  'control.nodes.list': everybody,
  'control.nodes.get': everybody,
  'control.services.list': everybody,
  'control.services.get': everybody,
  'control.rollouts.versions': everybody,
  'control.networks.list': everybody,
  'control.networks.get': everybody,
  'control.tasks.list': everybody,
  'control.tasks.get': everybody,
  'control.tasks.stats': everybody,
  'control.tasks.why': everybody,
  'control.routes.why': everybody,
  'control.hosts.check': everybody,
  'control.watch': everybody,
  'control.logs': everybody,
  // These two do less for a worker's key: see `restrictableVerbs`.
  'control.events.list': everybody,
  'control.services.ensure': everybody,

  // Coordinating.
  'control.lease': everybody,
  'control.leases.open': everybody,
  'control.leases.renew': everybody,
  'control.leases.close': everybody,
  'control.claims.ask': everybody,
  'control.claims.drop': everybody,
  'control.runs.start': everybody,
  'control.runs.end': everybody,
  'control.runs.skip': everybody,
  'control.runs.succeed': everybody,
  'control.duties.list': everybody,
  'control.kv.get': everybody,
  'control.kv.read': everybody,
  'control.kv.transaction': everybody,
  'control.kv.increment': everybody,
  'control.topics.send': everybody,
  'control.topics.poll': everybody,
  'control.kv.list': everybody,
  'control.kv.put': everybody,
  'control.kv.puts': everybody,
  'control.kv.delete': everybody,
  'control.machines.propose': everybody,
  'control.machines.query': everybody,
  'control.machines.list': everybody,

  // Operating.
  'control.services.create': operators,
  'control.services.replace': operators,
  'control.services.scale': operators,
  'control.routes.hold': operators,
  'control.services.restart': operators,
  'control.services.remove': operators,
  'control.rollouts.rollback': operators,
  'control.rollouts.steer': operators,
  'control.rollouts.plan': operators,
  // A worker only learns the endpoints of networks that its own tasks are on.
  'control.services.endpoints': operators,
  // A worker cannot request secrets or configs. It receives those its tasks need with the assignments.
  'control.secrets.create': operators,
  'control.secrets.get': operators,
  // Allows guessing a value, so it is only for roles that could give the secret to a task anyway.
  'control.secrets.matches': operators,
  'control.secrets.list': operators,
  'control.secrets.update': operators,
  'control.secrets.remove': operators,
  'control.images.pin': operators,
  'control.builds.start': operators,
  'control.builds.feed': operators,
  'control.builds.read': operators,
  'control.builds.end': operators,
  'control.registries.login': operators,
  'control.registries.logout': operators,
  'control.registries.list': operators,
  'control.volumes.list': operators,
  'control.volumes.get': operators,
  'control.volumes.remove': operators,
  'control.volumes.bind': operators,
  'control.volumes.reserve': operators,
  'control.volumes.admit': { ...managers, worker: 'own' },
  // No client reads a password back. The leader also checks that the node has a task that needs the image.
  'control.images.credentials': { ...managers, worker: 'own' },
  'control.images.progress': { ...managers, worker: 'own' },
  'control.configs.create': operators,
  'control.configs.get': operators,
  'control.configs.list': operators,
  'control.configs.update': operators,
  'control.configs.remove': operators,
  'control.machines.remove': operators,
  'control.networks.create': operators,
  'control.networks.remove': operators,
  // A worker may set its own availability, but cannot undo an operator's change. The record tracks who set it.
  'control.nodes.availability': ownNode,
  'control.tasks.exec': operators,
  'control.nodes.label': operators,
  'control.nodes.role': operators,
  'control.nodes.remove': operators,
  'control.nodes.leave': ownNode,
  'control.invite': operators,
  'control.backup': operators,
  'control.tokens.rotate': operators,
  'control.ca.show': everybody,
  'control.ca.rotate': operators,

  // A worker's session with any manager. The node id comes from the link, never from the payload.
  'session.open': peers,
  'session.beat': peers,
  'session.assignments': peers,
  'session.report': peers,
  'session.leave': peers,
  // Session calls relayed by a follower, which vouches for the worker's identity.
  'relay.open': managers,
  'relay.beats': managers,
  'relay.assignments': managers,
  'relay.report': managers,
  'relay.leave': managers,

  // The key of a tunnel, through which one node passes connections to the tasks of another.
  'ingress.ticket': peers,

  // Between managers, and from managers to workers.
  'agent.engine': managers,
  'agent.logs': managers,
  'agent.proxy': managers,
  'agent.task': managers,
  'machine.call': managers,
  'raft.snapshot': managers,
}

/** Returns the role's scope for the verb, or an error that includes the remedy. */
export function authorize(role: LinkRole, verb: string): Reach | SkeinError<'ERR_SKEIN_FORBIDDEN'> {
  const row = Object.hasOwn(permissions, verb) ? permissions[verb] : undefined
  return row?.[role] ?? forbidden(role, verb)
}

/**
 * Checks whether a caller with role `asker` may send this verb to a peer with `role`. Calls to managers carry secrets, roots and
 * assignments, so no other peer may receive them. Other peers are only asked for their logs, for manager addresses, and for verbs
 * that a worker may call anyway.
 * @returns The refusal, if any: ERR_SKEIN_NOT_LEADER redirects to a manager, ERR_SKEIN_FORBIDDEN is final.
 */
export function refuseToAsk(role: LinkRole, verb: string, asker: LinkRole): SkeinError | undefined {
  if (role === 'worker' && verb === 'ingress.ticket') return undefined
  if (role === 'manager' || verb.startsWith('agent.') || verb === 'join.managers') return undefined
  if (role === 'worker' && verb.startsWith('control.')) {
    const own = authorize(asker, verb)
    if (own instanceof SkeinError) return own
    const reach = authorize(role, verb)
    if (reach instanceof SkeinError) return reach
    // The worker forwards under its own identity, so an `own` verb would be authorized for the wrong node.
    if (reach === 'any') return undefined
  }
  const remedy = 'ask by --dir of a manager, or by --connect or connect() with the manager’s join string'
  const words = `${verb} is for managers, and ${articles[role] ?? 'a'} ${role} was reached; ${remedy}`
  return new SkeinError('ERR_SKEIN_NOT_LEADER', words, { leader: undefined })
}

/** Authorizes a verb that targets a node. A caller with scope `own` may only target itself. */
export function authorizeNode(
  { role, node }: Identity,
  verb: string,
  named: string,
): SkeinError<'ERR_SKEIN_FORBIDDEN'> | undefined {
  const reach = authorize(role, verb)
  if (reach instanceof SkeinError) return reach
  return reach === 'any' || named === node ? undefined : forbidden(role, `${verb} on another node than its own (${node})`)
}

function forbidden(role: LinkRole, verb: string): SkeinError<'ERR_SKEIN_FORBIDDEN'> {
  return new SkeinError('ERR_SKEIN_FORBIDDEN', `${articles[role] ?? 'a'} ${role} may not call ${verb}; ${remedies[role]}`, {
    role,
    verb,
  })
}

const articles: Partial<Readonly<Record<LinkRole, string>>> = { operator: 'an', app: 'an' }

const remedies: Readonly<Record<LinkRole, string>> = {
  manager: 'this verb cannot be called over a link',
  operator: 'this verb is for peers',
  worker:
    'its key reads, uses keys and acts on its own node: call this on a manager’s peer, or connect() with the manager’s join string',
  // A client that connects through a worker's directory also has this role, and gave no join string.
  app:
    'a worker’s directory or join string lets one read and use keys: ask a manager, by --dir of a manager, ' +
    'or by --connect or connect() with the manager’s join string',
  newcomer: 'it has no certificate yet: join first',
  returning: 'its certificate is of a retired root: it must renew it first',
  demoted: 'it was demoted, and its certificate is still a manager’s: it must renew it first',
}
