/** A peer's RPC handlers, by method. Each handler validates its parameters. */

import * as v from 'valibot'
import type { Agent } from '../../agent/index.js'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { parseHostPort } from '../../base/host-port.js'
import type { ControlCaller, Verb } from '../../contract/control.js'
import { readParams, readStreamParams, streamVerbs, unknownOutcome, verbs } from '../../contract/control.js'
import type { LogLine, LogRequest } from '../../contract/logs.js'
import { readCredentialRequest, readJoinRequest, readKeyRequest } from '../../contract/peers/join.js'
import type { ProxyRequest } from '../../contract/peers/proxy.js'
import type { ManagerAddress } from '../../contract/peers/session.js'
import { restrictableVerbs } from '../../contract/state-verbs.js'
import type { Ingress } from '../../ingress/index.js'
import type { Manager } from '../../manager/index.js'
import { refuseOldManager } from '../../model/level.js'
import type { LinkPool, RpcHandler } from '../../overlay/transport/index.js'
import { authorizeNode, type Identity, mustRenew, outdatedClient } from '../../security/index.js'
import { installSessionHandlers } from '../session/session-handlers.js'
import { readEnvelope } from './envelope.js'
import { read } from './read-parameters.js'
import { taskHandler } from './task-access.js'

export interface HandlerWorld {
  /** Undefined on a worker. */
  manager(): Manager | undefined
  /** The last known managers, to which a worker redirects callers. */
  managers(): readonly ManagerAddress[]
  pool(): LinkPool
  ingress(): Ingress
  readonly clock: Clock
  /** How a worker passes its clients' calls on. */
  readonly relay: ControlCaller
  engine(request: unknown, signal: AbortSignal): Promise<unknown>
  /** Handles `join.meet` from a peer that holds a founding token. */
  meet(question: unknown): Promise<unknown>
  agent(): Agent | undefined
  localLogs(task: string, request: LogRequest, signal: AbortSignal): AsyncIterable<Omit<LogLine, 'task' | 'node'>>
}

const streamEnvelopeSchema = v.object({ params: v.unknown(), forwarded: v.optional(v.boolean()) })
const short = v.pipe(v.string(), v.maxLength(255))
const agentLogsSchema = v.object({ task: short, request: v.unknown() })
const snapshotSchema = v.object({ from: v.pipe(v.number(), v.safeInteger()), piece: v.instance(Uint8Array) })

/** Verbs that return a join token, which grants access to the cluster. */
const tokenVerbs: ReadonlySet<string> = new Set<Verb>(['invite', 'tokens.rotate'])

/** Frequent writes that a leader proposes at once. Cancelling cannot undo a proposal, so these save the cost of a signal. */
const briefVerbs = new Set<Verb>([
  'kv.put',
  'kv.puts',
  'kv.delete',
  'kv.increment',
  'kv.transaction',
  'claims.ask',
  'claims.drop',
])

/** Fills `handlers`; called once, before the first link. */
export function installHandlers(handlers: Map<string, RpcHandler>, world: HandlerWorld): void {
  const manager = (): Manager => {
    const found = world.manager()
    if (found !== undefined) return found
    const [address] = world.managers().map((each) => each.address)
    throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'this peer is a worker; ask a manager', {
      leader: undefined,
      ...(address !== undefined && { address }),
    })
  }
  for (const verb of verbs) {
    const isBrief = briefVerbs.has(verb)
    handlers.set(`control.${verb}`, async (value, context) => {
      const { identity, link } = context
      const { params, requestId, deadlineMs, forwarded, by: said, who: named } = readEnvelope(value)
      const by = workerAsking(identity, said)
      const who = verb.startsWith('kv.') ? undefined : requester(identity, link, named)
      const own = world.manager()
      const signal = isBrief && own?.leading ? undefined : context.signal
      const head = { requestId, deadlineMs, who, ...(signal && { signal }), ...(by !== undefined && { by }) }
      const known = restricted(verb, readParams(verb, params), identity)
      const refusal = 'ref' in known ? authorizeNode(identity, `control.${verb}`, known.ref) : undefined
      if (refusal !== undefined) throw refusal
      if (own === undefined) return await world.relay.call(verb, known, head)
      const answer = forwarded ? await own.control.carryOut(verb, known, head) : await own.control.call(verb, known, head)
      if (identity.role === 'operator' && tokenVerbs.has(verb)) {
        // The token may belong to a new root that revokes this client. Catch up with the leader and check the client again.
        await own.confirm(deadlineMs).catch((error: unknown) => {
          throw verb === 'invite' ? error : unknownOutcome(verb, requestId, error)
        })
        if (!link.isStillBelieved) throw outdatedClient()
      }
      return answer
    })
  }
  for (const verb of streamVerbs) {
    handlers.set(`control.${verb}`, (value, { signal }) => {
      const { params, forwarded } = read(streamEnvelopeSchema, value)
      const known = readStreamParams(verb, params)
      const own = world.manager()
      if (own === undefined) return world.relay.stream(verb, known, signal)
      return forwarded ? own.control.carryOutStream(verb, known, signal) : own.control.streamWhileLed(verb, known, signal)
    })
  }
  handlers.set('join.join', async (value, { binding, link }) => {
    const request = readJoinRequest(value)
    const refusal = request.role === 'manager' ? refuseOldManager(manager().store.view().cluster, link.version) : undefined
    if (refusal !== undefined) throw refusal
    return await manager().joining().join(request, binding)
  })
  handlers.set('join.meet', async (value) => await world.meet(value))
  handlers.set('join.managers', async () => managersToTry(world).map(({ address }) => address))
  handlers.set(
    'join.renew',
    async (value, { identity, binding }) => await manager().joining().renew(identity, readKeyRequest(value), binding),
  )
  handlers.set('join.credential', async (value, { identity, binding }) =>
    manager().desk.credential(identity, readCredentialRequest(value), binding),
  )
  handlers.set('join.trust', (_value, { identity, signal }) =>
    manager().desk.trustUpdates(mustRenew(identity) ? 'stranger' : 'member', signal),
  )
  installSessionHandlers(handlers, { manager, pool: world.pool, clock: world.clock })
  handlers.set('agent.engine', (value, { signal }) => world.engine(value, signal))
  handlers.set('agent.proxy', (value) => world.ingress().answerLeader(value as ProxyRequest))
  handlers.set('agent.task', taskHandler(world.agent))
  handlers.set('agent.logs', (value, { signal }) => {
    const { task, request } = read(agentLogsSchema, value)
    return world.localLogs(task, readStreamParams('logs', request), signal)
  })
  handlers.set('ingress.ticket', async (value, { identity }) => world.ingress().issueTicket(identity.node, value))
  handlers.set('machine.call', (value, { signal }) => manager().machines.answer(value, signal))
  handlers.set('raft.snapshot', async (value) => {
    const { from, piece } = read(snapshotSchema, value)
    return await manager().raft.receiveSnapshotPiece(from, piece)
  })
}

/** Linked managers come first. Callers try only the first few, and replaced managers with a directory stay on the list. */
function managersToTry({ managers, manager, pool }: HandlerWorld): readonly ManagerAddress[] {
  const rank = ({ node }: ManagerAddress): number => (node === manager()?.node || pool().link(node) !== undefined ? 0 : 1)
  return managers().toSorted((a, b) => rank(a) - rank(b))
}

/** The worker on whose behalf a call is made. Only a forwarding manager may name it; otherwise the link's identity decides. */
function workerAsking({ role, node }: Pick<Identity, 'role' | 'node'>, said: string | undefined): string | undefined {
  if (role === 'worker') return node
  return role === 'manager' ? said : undefined
}

/** Names the caller for events. Clients share a token and have no name, so their host stands in for one. */
function requester({ role, node }: Identity, link: { readonly remote: string }, named: string | undefined): string {
  if (role === 'manager') return named ?? node
  return role === 'worker' ? node : `${role} at ${parseHostPort(link.remote)?.host ?? link.remote}`
}

function restricted<Params extends object>(verb: Verb, params: Params, { role }: Identity): Params {
  if (role === 'manager' || role === 'operator' || !restrictableVerbs.has(verb)) return params
  // A worker that relays a client's call has already named the client's role.
  return 'restrictedTo' in params && params.restrictedTo !== undefined ? params : { ...params, restrictedTo: role }
}
