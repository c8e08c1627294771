/**
 * Helpers shared by the client's API objects, such as `cluster.services`: validating and sending an RPC, implementing the `wait`
 * option, and streaming logs. A goal is a state to wait for, such as a converged service. To follow a goal is to watch its
 * progress until it is reached or fails.
 */

import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { withoutUndefined } from '../../base/required-defined.js'
import { warnerOf } from '../../model/call-warnings.js'
import { rejectBareNumber, rejectTruthy } from '../../model/option-mistakes.js'
import type { OptionWarnings } from '../../model/option-warnings.js'
import { listenerOf } from '../../model/options.js'
import { plainData } from '../../model/validate.js'
import type { WarningCode, WarningOptions } from '../../model/warning.js'
import type { Call, WaitingCall } from '../../protocol/contract/call.js'
import { headOf, invalidOption, rejectUnknownOptions, sharedOptions, signalOf } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { ControlCaller, MethodParams, MethodResult, UnaryMethod } from '../../protocol/contract/control.js'
import type { LogRequest } from '../../protocol/contract/insight/logs.js'
import type { Filter } from '../../protocol/contract/objects.js'
import { readParams } from '../../protocol/contract/read-params.js'
import type { ServiceLogOptions } from '../../protocol/contract/services.js'
import type { Followed, FollowOptions, Goal } from '../../protocol/contract/watch.js'
import { followGoals } from './follow/follow.js'
import { logPage } from './log-pages.js'
import { withReasons } from './with-reasons.js'

/** The most task start failures that one wait reports for each service. A thousand replicas usually fail for the same reason. */
const startWarningsMax = 3

export type ClientCalls = ReturnType<typeof callsOver>

/** The dependencies from which the API objects of one `Cluster` are built. */
export interface ClientDeps extends ClientCalls {
  readonly logger: Logger
  /** The finished object, for calls that are made of other calls. It cannot be read while the members are being built. */
  readonly cluster: Cluster
  /** An API object adds itself to this set while it has unsent data. Shutdown waits briefly for the set to empty. */
  readonly busy?: Set<object> | undefined
}

export function callsOver(connection: ControlCaller, clock: Clock, warnings: OptionWarnings) {
  const caller = withReasons(connection)
  const checkWait = (name: string, o: WaitingCall | undefined): void => rejectTruthy(name, 'wait', o?.wait)
  // Parameters are validated before they are sent, so that an error names the public call. The function is async so that invalid
  // input rejects instead of throwing.
  const call = async <M extends UnaryMethod>(
    method: M,
    params: MethodParams<M>,
    o?: Call,
    /** The call's extra options, and its public name if that differs from the RPC method's. */
    { own = [], name = method }: { readonly own?: readonly string[]; readonly name?: string } = {},
  ): Promise<MethodResult<M>> => {
    // Validates the options, and builds the call's metadata: its request id, deadline and signal.
    const head = headOf(name, o, own)
    if (own.includes('wait')) checkWait(name, o)
    const result = caller.call(method, withPlainData(readParams(method, params, name)), head)
    return await (name === method ? result : result.catch((error: unknown) => rethrowAs(name, method, error)))
  }
  /** Like `follow`, and warns at once of a task that does not start. */
  async function* followAndWarn(goals: readonly Goal[], o: FollowOptions | undefined): AsyncGenerator<Followed> {
    const reported = new Map<Goal, readonly string[]>()
    const options = {
      ...o,
      ...signalOf(o),
      ...listenerOf(o),
      monitorMs: o?.monitorMs,
      deadlineMs: o?.deadlineMs,
    }
    for await (const followed of followGoals(caller, clock, goals, options)) {
      const [text, before] = [followed.progress?.startFailure, reported.get(followed.goal) ?? []]
      if (followed.state === 'under way' && text !== undefined && !before.includes(text) && before.length < startWarningsMax) {
        reported.set(followed.goal, [...before, text])
        warnings.ofResult(text, 'task-start', o)
      }
      yield followed
    }
  }
  /** Runs `action`. With `wait`, also waits for the goal during the rest of the deadline. */
  const done = async <T>(
    o: WaitingCall | undefined,
    action: () => Promise<T>,
    goalOf: (result: T) => Goal | undefined,
  ): Promise<T> => {
    const beganMs = clock.now()
    const result = await action()
    const goal = o?.wait === true ? goalOf(result) : undefined
    if (goal === undefined) return result
    const deadlineMs = o?.deadlineMs === undefined ? undefined : Math.max(0, beganMs + o.deadlineMs - clock.now())
    for await (const followed of followAndWarn([goal], { deadlineMs, ...signalOf(o), ...listenerOf(o) })) {
      if (followed.state === 'failed') throw followed.error
    }
    return result
  }
  const logs = (
    name: string,
    which: Pick<LogRequest, 'service' | 'task'>,
    o: ServiceLogOptions | undefined,
    extra: readonly unknown[],
  ) => {
    rejectBareNumber(name, o, 'tail', extra)
    rejectUnknownOptions(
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
        'after',
        'traces',
        'coverage',
        'until',
        'signal',
        ...(which.service === undefined ? [] : ['access']),
      ],
      sharedOptions,
    )
    const request = readParams('logs', logRequest(which, o), name)
    return logPage((page) => caller.stream('logs', page, o?.signal), request, o?.after)
  }
  const warn = (o: WarningOptions | undefined, code: WarningCode, text: string): void =>
    o?.onWarning === undefined ? warnings.ofResult(text, code) : warnerOf(o, code)(text)
  return { caller, clock, warnings, warn, checkWait, call, done, follow: followAndWarn, logs }
}

/** The parameters that only the leader validates, each with the path under which it reports errors. */
const openParams = { spec: '', settings: '', engine: 'engine' }

/**
 * Converts or rejects what is not plain data. Otherwise the leader would see the caller's own objects, while other peers send
 * whatever the encoding makes of them: null for a function, and an empty object for a promise.
 */
function withPlainData<Params>(params: Params): Params {
  const plain: Record<string, unknown> = { ...(params as object) }
  for (const [name, path] of Object.entries(openParams)) if (name in plain) plain[name] = plainData(plain[name], path)
  if (Array.isArray(plain.specs)) plain.specs = plain.specs.map((spec) => plainData(spec, ''))
  return plain as Params
}

/** A refusal or an abort names only the internal method, so this names the call that the user made. */
function rethrowAs(name: string, method: string, error: unknown): never {
  if (isSkeinError(error, 'ERR_SKEIN_ABORTED') && error.detail.what === method)
    throw new SkeinError(error.code, `${name} was aborted by its caller`, error.detail, { cause: error.cause })
  if (!isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) throw error
  throw new SkeinError(error.code, `${name} was refused: ${error.message}`, error.detail)
}

/** Options of calls that may wait. */
export const waitingCallOptions = { own: ['wait'] } as const
/** Read-only fields of returned objects. They are ignored on input, so an existing object can serve as a template. */
export const readOnlyKeys = ['id', 'version', 'createdAt', 'updatedAt', 'stale', 'sizeBytes']

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkFollowOptions(call: string, o: FollowOptions | undefined): void {
  rejectUnknownOptions(call, o, ['signal', 'deadlineMs', 'monitorMs'], sharedOptions)
  checkLongDeadline(call, o?.deadlineMs)
}

/** The deadline of a wait has no upper limit. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkLongDeadline(call: string, deadlineMs: number | undefined): void {
  if (deadlineMs !== undefined && !(Number.isFinite(deadlineMs) && deadlineMs > 0))
    throw invalidOption('deadlineMs', `${call}: deadlineMs: expected milliseconds above 0, got ${deadlineMs}`, deadlineMs)
}

/** Separates a list call's filter from any call options inside it, such as `signal`. The options in `o` take precedence. */
export function splitFilter<T extends Call>(input: T, o: Call | undefined) {
  const { signal, deadlineMs, requestId, onWarning, ...filter } = { ...input }
  const options = withoutUndefined({ signal, deadlineMs, requestId, onWarning })
  return [
    withoutUndefined(filter),
    Object.keys(options).length === 0 ? o : { ...options, ...o, ...signalOf(o), ...listenerOf(o) },
  ] as const
}

/** The parameters and options of a list by name and labels. */
export function byFilter(call: string, input: Filter & Call, o: Call | undefined) {
  rejectUnknownOptions(call, input, ['name', 'labels', ...sharedOptions])
  const [filter, options] = splitFilter(input, o)
  return [{ filter }, options] as const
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
