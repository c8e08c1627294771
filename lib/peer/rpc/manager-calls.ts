/**
 * A manager's outgoing RPCs. They forward API calls to the leader, read task logs from other nodes, and send requests to a node's
 * container engine or proxy.
 */

import * as v from 'valibot'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { ManagerOptions } from '../../control/manager/options.js'
import { type LinkPool, noLinkTo } from '../../overlay/transport/index.js'
import { wireNameOf } from '../../protocol/contract/authorize.js'
import { callEnvelope, channelOf, streamEnvelope } from '../../protocol/contract/envelope.js'
import type { MinimalDriver } from '../../runtime/drivers/minimal-driver.js'
import type { Ingress } from '../../runtime/ingress/index.js'
import { callEngine } from './engine-calls.js'

type Calls = Pick<ManagerOptions, 'remoteLogs' | 'forward' | 'forwardStream'>
/** How long to wait for a link to a worker. Its standby link moves to a new leader within a second. */
const linkWithinMs = 1_500
/** The limit on decoded values in one log line, which has only a few fields. */
const lineValuesMax = 32
const timeMs = v.pipe(v.number(), v.maxValue(8.64e15))
const lineSchema = v.object({
  stream: v.picklist(['stdout', 'stderr']),
  at: v.date(),
  text: v.pipe(v.string(), v.maxLength(1024 * 1024)),
  bytes: v.exactOptional(v.pipe(v.instance(Uint8Array), v.maxLength(1024 * 1024))),
  continues: v.exactOptional(v.literal(true)),
  unfinished: v.exactOptional(v.literal(true)),
  isSorted: v.exactOptional(v.literal(true)),
  agedMs: v.exactOptional(timeMs),
  deletedMs: v.exactOptional(timeMs),
  task: v.exactOptional(v.pipe(v.string(), v.maxLength(64))),
  mark: v.exactOptional(v.picklist(['begin', 'full', 'late'])),
})

export function managerCalls(pool: Pick<LinkPool, 'call' | 'stream' | 'link' | 'observe'>, clock: Clock): Calls {
  return {
    async *remoteLogs(to, task, request, signal) {
      await waitForLink(pool, clock, to, signal)
      const options = { signal, itemValuesMax: lineValuesMax }
      for await (const line of pool.stream(to, 'agent.logs', { task, request }, options)) yield readLogLine(line)
    },
    async forward(to, method, params, head) {
      const { deadlineMs, signal } = head
      const options = { deadlineMs, channel: channelOf(method), ...(signal && { signal }) }
      return (await pool.call(to, wireNameOf(method), callEnvelope(params, head, 'forwarded'), options)) as never
    },
    forwardStream: (to, method, params, signal, head) =>
      pool.stream(to, wireNameOf(method), streamEnvelope(params, head, 'forwarded'), { ...(signal && { signal }) }) as never,
  }
}

export function engineSender(
  pool: LinkPool,
  clock: Clock,
  self: string,
  drivers: readonly MinimalDriver[],
): ManagerOptions['sendToEngine'] {
  return async (to, request, deadlineMs, signal) => {
    if (to === self) return await callEngine(drivers, request, signal)
    await waitForLink(pool, clock, to, signal)
    return await pool.call(to, 'agent.engine', request, { deadlineMs, signal })
  }
}

export function proxyCaller(pool: LinkPool, clock: Clock, self: string, ingress: () => Ingress): ManagerOptions['callProxy'] {
  return async (to, request, signal) => {
    if (to === self) return await ingress().handleLeaderRequest(request)
    await waitForLink(pool, clock, to, signal)
    return await pool.call(to, 'agent.proxy', request, { signal })
  }
}

/** Validates a log line and drops any extra fields. */
function readLogLine(value: unknown): v.InferOutput<typeof lineSchema> {
  const { success, output, issues } = v.safeParse(lineSchema, value)
  if (success) return output
  throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', `a line of agent.logs: ${issues[0].message}`, { path: 'agent.logs' })
}

/**
 * Waits up to `linkWithinMs` for a link to `node`. The pool alone would wait for a dead manager until the call's deadline.
 * @throws {SkeinError} ERR_SKEIN_UNREACHABLE, unless the signal has ended the wait
 */
export async function waitForLink(
  pool: Pick<LinkPool, 'link' | 'observe'>,
  clock: Clock,
  node: string,
  signal: AbortSignal | undefined,
): Promise<void> {
  if (pool.link(node) !== undefined) return
  const over = Promise.withResolvers<void>()
  const undo = [
    clock.after(linkWithinMs, over.resolve),
    pool.observe((event) => {
      if (event.type === 'up' && event.node === node) over.resolve()
    }),
  ]
  const onAbort = (): void => over.resolve()
  signal?.addEventListener('abort', onAbort, { once: true })
  await over.promise
  signal?.removeEventListener('abort', onAbort)
  for (const action of undo) action()
  if (pool.link(node) === undefined && !signal?.aborted) throw noLinkTo(node)
}
