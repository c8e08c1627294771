/**
 * The access rules of the internal RPC methods that peers call on each other. The methods behind the public API are declared
 * elsewhere.
 *
 * A `newcomer` has no certificate yet, a `returning` node has one from a retired root CA, and a `demoted` node still has a
 * manager's.
 */
import type { CallLane } from '../call.js'
import { accessPresets, type RoleScopes } from '../principal.js'

export interface LinkMethod {
  /** The roles that may call the method, on `any` node or only on their `own`. */
  readonly scopes: RoleScopes
  /** The class of calls whose in-flight limit it shares. Default `other`. */
  readonly lane?: CallLane | undefined
  /** The peers that may receive the method, apart from managers. Calls to managers carry secrets, roots and assignments. */
  readonly alsoSentTo?: 'workers' | 'anybody'
  /** Its streams get a larger flow control window. */
  readonly isBulk?: true
}

const peers = { manager: 'any', worker: 'any' } as const
const managers = { manager: 'any' } as const
const session = { scopes: peers, lane: 'upkeep' } as const
const relay = { scopes: managers, lane: 'upkeep' } as const
const bulk = { scopes: peers, alsoSentTo: 'workers', isBulk: true } as const
const agent = { scopes: managers, alsoSentTo: 'anybody' } as const

export const peerMethods: Readonly<Record<string, LinkMethod>> = {
  // Newcomers, and members that ask for another certificate.
  'join.join': { scopes: { newcomer: 'any' } },
  'join.meet': { scopes: { newcomer: 'any' } },
  'join.credential': { scopes: { ...peers, newcomer: 'any' } },
  'join.managers': {
    scopes: { ...accessPresets.everybody, key: 'any', newcomer: 'any', returning: 'any', demoted: 'any' },
    alsoSentTo: 'anybody',
  },
  'join.renew': { scopes: { manager: 'own', worker: 'own', returning: 'own', demoted: 'own' }, lane: 'upkeep' },
  'join.trust': { scopes: { ...peers, returning: 'any', demoted: 'any' }, lane: 'upkeep' },

  // A worker's session with any manager, over which it receives tasks and sends heartbeats and reports. The node id comes from
  // the link, never from the payload.
  'session.open': session,
  'session.beat': session,
  'session.assignments': session,
  'session.report': session,
  'session.leave': session,
  // Session calls relayed by a follower, which vouches for the worker's identity.
  'relay.open': relay,
  'relay.beats': relay,
  'relay.assignments': relay,
  'relay.report': relay,
  'relay.leave': relay,

  // The key of a tunnel, through which one node passes connections to the tasks of another.
  'ingress.ticket': { scopes: peers, alsoSentTo: 'workers' },

  // Bulk bytes between any two nodes. The ticket of an offer authorizes them.
  'bulk.read': bulk,
  'bulk.write': bulk,

  // From managers to any node, and between managers.
  'agent.dial': agent,
  'agent.engine': agent,
  'agent.logs': agent,
  'agent.proxy': agent,
  'agent.report': agent,
  'agent.shelf': agent,
  'agent.task': agent,
  'agent.usage': agent,
  'machine.call': { scopes: managers },
  'raft.snapshot': { scopes: managers },
  'vote.acknowledged': { scopes: managers, lane: 'upkeep' },
  'vote.process': { scopes: managers, lane: 'upkeep' },
  'vote.settled': { scopes: managers, lane: 'upkeep' },
  'vote.stopping': { scopes: managers, lane: 'upkeep' },
}
