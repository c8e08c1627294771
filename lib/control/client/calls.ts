import type { Clock } from '../../base/clock.js'
import { withoutUndefined } from '../../base/filled.js'
import type { Logger } from '../../base/logger.js'
import type { OptionWarnings } from '../../model/option-warnings.js'
import type { Call, WaitingCall, WarningCall } from '../../protocol/contract/call.js'
import { headOf, refuseUnknown, sharedOptions, signalOf } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { ControlCaller, Params, Result, Verb } from '../../protocol/contract/control.js'
import { fromAnyRelease, type LogRequest } from '../../protocol/contract/insight/logs.js'
import { readParams } from '../../protocol/contract/read-params.js'
import type { ServiceLogOptions } from '../../protocol/contract/services.js'
import type { Goal } from '../../protocol/contract/watch.js'
import { follow } from './follow/follow.js'
import { withReasons } from './with-reasons.js'

export type Calls = ReturnType<typeof callsOver>

/** What the members of one `Cluster` are built from. */
export interface ClientWorld extends Calls {
  readonly logger: Logger
  /** The finished object, for calls that are made of other calls. It cannot be read while the members are being built. */
  readonly cluster: Cluster
  /** A member lists itself here while it holds data to send. A stop waits briefly for the set to empty. */
  readonly busy?: Set<object> | undefined
}

export function callsOver(connection: ControlCaller, clock: Clock, warnings: OptionWarnings) {
  const caller = withReasons(connection)
  const checkWait = (name: string, o: WaitingCall | undefined): void =>
    warnings.flag(name, 'wait', o?.wait, 'the call does not wait')
  // Parameters are validated before they travel, so that an error names the public call. The function is async so that invalid
  // input rejects instead of throwing.
  const call = async <V extends Verb>(
    verb: V,
    params: Params<V>,
    o?: Call,
    /** The call's extra options, and its public name if that differs from the verb. */
    { own = [], name = verb }: { readonly own?: readonly string[]; readonly name?: string } = {},
  ): Promise<Result<V>> => {
    const head = headOf(name, o, own)
    if (own.includes('wait')) checkWait(name, o)
    return await caller.call(verb, readParams(verb, params, name), head)
  }
  /** Runs `act`. With `wait`, also waits for the goal during the rest of the deadline. */
  const done = async <T>(
    o: WaitingCall | undefined,
    act: () => Promise<T>,
    goalOf: (answer: T) => Goal | undefined,
  ): Promise<T> => {
    const beganMs = clock.now()
    const answer = await act()
    const goal = o?.wait === true ? goalOf(answer) : undefined
    if (goal === undefined) return answer
    const timeoutMs = o?.deadlineMs === undefined ? undefined : Math.max(0, beganMs + o.deadlineMs - clock.now())
    for await (const followed of follow(caller, clock, [goal], {
      ...(timeoutMs !== undefined && { timeoutMs }),
      ...signalOf(o),
    })) {
      if (followed.state === 'failed') throw followed.error
    }
    return answer
  }
  const logs = (
    name: string,
    which: Pick<LogRequest, 'service' | 'task'>,
    o: ServiceLogOptions | undefined,
    extra: readonly unknown[],
  ) => {
    warnings.bareNumber(name, o, 'tail', extra)
    refuseUnknown(
      name,
      o,
      [
        'follow',
        'tail',
        'since',
        'streams',
        'grep',
        'ignoreCase',
        'head',
        'traces',
        'coverage',
        'until',
        'signal',
        ...(which.service === undefined ? [] : ['access']),
      ],
      sharedOptions,
    )
    return fromAnyRelease(readParams('logs', logRequest(which, o), name), (request) => caller.stream('logs', request, o?.signal))
  }
  const warn = (o: Pick<WarningCall, 'onWarning'> | undefined, text: string): void =>
    o?.onWarning === undefined ? warnings.ofResult(text) : o.onWarning(text)
  return { caller, clock, warnings, warn, checkWait, call, done, logs }
}

/** Options of calls that may wait. */
export const waiting = { own: ['wait'] } as const
/** Options of calls that may warn. */
export const warning = { own: ['onWarning'] } as const
export const followOptions = ['signal', 'timeoutMs', 'monitorMs']
/** Read-only fields of returned objects. They are ignored on input, so an existing object can serve as a template. */
export const shownKeys = ['id', 'version', 'createdAt', 'updatedAt', 'stale', 'sizeBytes']

export function filterOf<T extends object>(call: string, filter: T) {
  refuseUnknown(call, filter, ['name', 'labels'])
  return withoutUndefined({ ...filter })
}

function logRequest(which: Pick<LogRequest, 'service' | 'task'>, o: ServiceLogOptions = {}): LogRequest {
  return {
    ...which,
    follow: o.follow ?? false,
    ...(o.access && { access: true }),
    ...(o.tail !== undefined && { tail: o.tail }),
    ...(o.since && { sinceMs: o.since.getTime() }),
    ...(o.until && { untilMs: o.until.getTime() }),
    ...(o.grep !== undefined && { grep: o.grep }),
    ...(o.ignoreCase && { ignoreCase: o.ignoreCase }),
    ...(o.head !== undefined && { head: o.head }),
    ...(o.traces && { traces: o.traces }),
    ...(o.coverage && { coverage: o.coverage }),
    ...(o.streams && { streams: o.streams }),
  }
}
