/**
 * RPC handlers for sessions, over which workers register, send heartbeats and task reports, and receive their tasks. The leader
 * serves the `session.*` calls, and other managers forward them to it as `relay.*`. A worker that loses its manager can therefore
 * continue over any manager link that it already has.
 */

import * as v from 'valibot'
import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { isDisconnect } from '../../base/retry.js'
import type { Manager } from '../../control/manager/manager.js'
import { driverStatusSchema } from '../../model/nodes/check-node.js'
import { genericCountsSchema } from '../../model/nodes/generic.js'
import { readTaskReason } from '../../model/reasons/read-task.js'
import type { LinkPool, RpcHandler } from '../../overlay/transport/index.js'
import { piecesOf } from '../../protocol/contract/peers/assignment-pieces.js'
import {
  type Assignments,
  helloReportsMax,
  reportedStates,
  type SessionApi,
  type SessionHello,
  type SessionOpened,
  type TaskReport,
} from '../../protocol/contract/peers/session.js'
import { readParameters } from '../rpc/read-parameters.js'
import { HeartbeatRelay, handleBeats } from './heartbeat-relay.js'
import { observationSchema } from './observation-schema.js'
import { leaderWaitMs } from './session-finder.js'

export interface SessionHandlerDeps {
  /** @throws {SkeinError} ERR_SKEIN_NOT_LEADER on a worker */
  manager(): Manager
  pool(): Pick<LinkPool, 'call' | 'stream' | 'ended'>
  readonly clock: Clock
}

const resources = v.object({ cpuNanos: v.number(), memoryBytes: v.number() })
const short = v.pipe(v.string(), v.maxLength(255))
const report = v.object({
  id: short,
  state: v.picklist(reportedStates),
  message: v.pipe(v.string(), v.maxLength(4096)),
  // A newer worker's reason must not make its whole report invalid.
  reason: v.optional(v.unknown()),
  exitCode: v.optional(v.pipe(v.number(), v.safeInteger())),
  createdAtMs: v.optional(v.number()),
})
const helloSchema = v.object({
  address: short,
  reports: v.pipe(v.array(report), v.maxLength(helloReportsMax)),
  isShuttingDown: v.optional(v.literal(true)),
  description: v.object({
    hostname: short,
    os: short,
    arch: short,
    pid: v.number(),
    resources,
    generic: v.exactOptional(genericCountsSchema),
    drivers: v.pipe(v.array(short), v.maxLength(64)),
    driverStatus: v.exactOptional(v.pipe(v.record(short, driverStatusSchema), v.maxEntries(64))),
    driverAbilities: v.exactOptional(v.pipe(v.record(short, v.pipe(v.array(short), v.maxLength(64))), v.maxEntries(64))),
    software: v.optional(v.object({ version: short, level: v.number() })),
  }),
})
const beatSchema = v.object({ session: short, observation: observationSchema })
/** Every worker sets `takesPieces`: it accepts a large task assignment split over several messages. */
const listenSchema = v.object({ session: short, takesPieces: v.exactOptional(v.boolean()) })
const leaveSchema = v.object({ session: short, tasks: v.exactOptional(v.literal('keep')) })
const reportsSchema = v.object({ session: short, reports: v.pipe(v.array(report), v.maxLength(10_000)) })
/** A forwarded call: the worker's node id and its parameters. */
const relayedSchema = v.object({ node: short, params: v.unknown() })

/** A relayed call takes no longer than the caller waits for it. */
const relayMs = 5_000

type SessionMethod = keyof SessionApi

/** Fills `handlers`; called once, before the first link. */
export function installSessionHandlers(handlers: Map<string, RpcHandler>, deps: SessionHandlerDeps): void {
  const { manager, pool } = deps

  const beats = new HeartbeatRelay(deps)
  const perform = async (
    method: Exclude<SessionMethod, 'assignments' | 'beat'>,
    node: string,
    params: unknown,
  ): Promise<unknown> => {
    const api = manager().sessions()
    if (method === 'open') return await api.open(node, helloOf(params))
    if (method === 'report') {
      const { session, reports } = readParameters(reportsSchema, params)
      return await api.report(node, session, reports.map(toTaskReport))
    }
    const { session, tasks } = readParameters(leaveSchema, params)
    await api.leave(node, session, tasks)
    return null
  }
  const listen = (node: string, params: unknown, signal: AbortSignal): AsyncIterable<unknown> => {
    const { session } = readParameters(listenSchema, params)
    return inPieces(manager().sessions().assignments(node, session, signal))
  }

  for (const method of ['open', 'report', 'leave'] as const) {
    handlers.set(`session.${method}`, async (input, { identity, signal }) => {
      // Validate before forwarding: input that breaks a decoder would otherwise break the link between managers.
      const params = parseParams(method, input)
      if (method === 'open') await manager().servingWithin(leaderWaitMs, signal)
      const leader = relayTo(manager())
      const response =
        leader === undefined
          ? await perform(method, identity.node, params)
          : await relayedCall(
              pool().call(leader, `relay.${method}`, { node: identity.node, params }, { deadlineMs: relayMs, signal }),
            )
      return method === 'open' && leader !== undefined ? { ...(response as SessionOpened), leader } : response
    })
    handlers.set(`relay.${method}`, async (value, { signal }) => {
      const { node, params } = readParameters(relayedSchema, value)
      if (method === 'open') await manager().servingWithin(leaderWaitMs, signal)
      // Forward at most once: two managers that each take the other for the leader would loop.
      return await perform(method, node, params)
    })
  }
  // Do not read `signal` here: heartbeats are the most frequent call, and creating a signal costs more than handling one.
  handlers.set('session.beat', async (params, { identity }) => {
    const { session, observation } = readParameters(beatSchema, params)
    const leader = relayTo(manager())
    if (leader === undefined) return await manager().sessions().beat(identity.node, session, undefined, observation)
    return await relayedCall(beats.beat(leader, identity.node, session, observation))
  })
  handlers.set('relay.beats', async (value) => await handleBeats(manager().sessions(), value))
  handlers.set('session.assignments', (input, { identity, signal }) => {
    const params = readParameters(listenSchema, input)
    const leader = relayTo(manager())
    if (leader === undefined) return listen(identity.node, params, signal)
    return relayedStream(pool().stream(leader, 'relay.assignments', { node: identity.node, params }, { signal }))
  })
  handlers.set('relay.assignments', (value, { signal }) => {
    const { node, params } = readParameters(relayedSchema, value)
    return listen(node, params, signal)
  })
}

async function* inPieces(messages: AsyncIterable<Assignments>): AsyncGenerator<unknown, void, void> {
  for await (const message of messages) yield* piecesOf(message)
}

/** The leader to forward to; undefined if this manager answers or refuses the call itself. */
function relayTo(manager: Manager): string | undefined {
  const leader = manager.leaderNode()
  return manager.leading || leader === manager.node ? undefined : leader
}

/** Reports an unreachable leader to the worker as ERR_SKEIN_NOT_LEADER, as if the leader had stepped down. */
async function relayedCall<T>(work: Promise<T>): Promise<T> {
  try {
    return await work
  } catch (error) {
    throw lostLeader(error)
  }
}

async function* relayedStream(stream: AsyncIterable<unknown>): AsyncGenerator<unknown, void, void> {
  try {
    yield* stream
  } catch (error) {
    throw lostLeader(error)
  }
}

function lostLeader(error: unknown): unknown {
  if (!isDisconnect(error) && !isSkeinError(error, 'ERR_SKEIN_TIMEOUT')) return error
  return new SkeinError('ERR_SKEIN_NOT_LEADER', 'the leader is gone; ask again', { leader: undefined }, { cause: error })
}

function parseParams(method: 'open' | 'report' | 'leave', params: unknown): unknown {
  if (method === 'open') return helloOf(params)
  return method === 'report' ? readParameters(reportsSchema, params) : readParameters(leaveSchema, params)
}

function helloOf(params: unknown): SessionHello {
  const hello = readParameters(helloSchema, params)
  return { ...hello, reports: hello.reports.map(toTaskReport) }
}

function toTaskReport({ exitCode, reason, ...rest }: v.InferOutput<typeof report>): TaskReport {
  return {
    ...rest,
    ...(reason !== undefined && { reason: readTaskReason(reason, rest.message) }),
    ...(exitCode !== undefined && { exitCode }),
  }
}
