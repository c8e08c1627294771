/**
 * Wraps the public API so that the app and skein share no mutable data. Arguments are copied when a call is made, and results are
 * copied before the app receives them. skein's internal calls bypass these wrappers.
 */

import { copyEach, copyInput, copyResult } from '../../base/copy.js'
import { isSkeinError } from '../../base/errors.js'
import { passWarnings, withoutRepeats } from '../../model/call-warnings.js'
import type { WarningCode, WarningOptions } from '../../model/warning.js'
import type { Replication } from '../../protocol/contract/apps/machines.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { AnyMethod, ControlCaller } from '../../protocol/contract/control.js'
import type { JobRun } from '../../protocol/contract/jobs.js'
import { iterableRun } from './jobs.js'
import { needsRetryAdvice, withRetryAdvice } from './retry-advice.js'

type Api = Cluster & Replication
type Method = (...args: unknown[]) => unknown

/**
 * API members whose arguments are not copied here. `kv` and `broadcast` encode their input at once, `replicate` takes a state
 * machine rather than data, and `follow` must yield the caller's own goal objects.
 */
const unwrapped: readonly string[] = ['kv', 'broadcast', 'replicate', 'follow'] satisfies (keyof Api)[]

/** The code of the warnings in each member's results. */
const warningCodes: Readonly<Record<string, WarningCode>> = {
  access: 'access',
  backups: 'backup',
  images: 'image',
  namespaces: 'namespace',
  networks: 'network',
  rebuild: 'backup',
  registries: 'image',
  services: 'service',
  stacks: 'removal',
  volumes: 'volume',
} satisfies { [Name in keyof Api]?: WarningCode }

/**
 * RPC methods on hot paths, whose results are not copied. They are numbers, are decoded before the app sees them, or were
 * copied by their handler.
 */
const uncopied: ReadonlySet<AnyMethod> = new Set<AnyMethod>([
  'cache.batch',
  'claims.writes',
  'kv.count',
  'kv.delete',
  'kv.get',
  'kv.increment',
  'kv.put',
  'kv.read',
  'kv.transaction',
  'kv.writes',
  'lease',
  'leases.renew',
  'machines.propose',
  'queues.add',
  'queues.exchange',
  'queues.follow',
  'queues.results',
  'topics.poll',
  'topics.send',
])

/** Returns the API for the app. Each method copies its arguments, and passes the warnings in its result to `onWarning`. */
export function withCopiedInputs(api: Api): Api {
  return mapMembers(api, (member, name) => {
    if (unwrapped.includes(name)) return member
    const wrap = (method: unknown) => wrapMethod(method as Method, warningCodes[name])
    if (typeof member === 'function') return wrap(member)
    return mapMembers(member as object, (method, key) => wrap(advising(`${name}.${key}`, method as Method)))
  })
}

/** Keeps hidden members, through which `skein/queue` and `skein/cache` find their peer. */
function mapMembers<T extends object>(object: T, map: (member: unknown, name: string) => unknown): T {
  const mapped = Object.entries(object).map(([name, member]) => [name, map(member, name)])
  return Object.assign(Object.defineProperties({}, Object.getOwnPropertyDescriptors(object)), Object.fromEntries(mapped))
}

function advising(name: string, method: Method): Method {
  if (!needsRetryAdvice(name)) return method
  return (...args) => {
    const result = method(...args) as Promise<JobRun>
    const advised = result.catch((error: unknown) => {
      throw withRetryAdvice(name, args.findLast((each) => each !== undefined) as Call | undefined, error)
    })
    return Symbol.asyncIterator in result ? iterableRun(advised) : advised
  }
}

function wrapMethod(method: Method, code: WarningCode | undefined): Method {
  return (...callArgs) => {
    // `specs.map(services.create)` passes the index and the whole array too.
    const isMapped = typeof callArgs[1] === 'number' && Array.isArray(callArgs[2])
    const args = callArgs.map((each, at) => (isMapped && at === 2 ? each : copyInput(each)))
    // Options are the last argument of every method.
    const o = args.findLast((each) => each !== undefined) as WarningOptions | null | undefined
    if (typeof o?.onWarning !== 'function') return method(...args)
    // Change the options only if they were copied, never the app's own object.
    const original = callArgs[args.lastIndexOf(o)]
    if (o !== original) Object.assign(o, { onWarning: withoutRepeats(o.onWarning.bind(original)) })
    const result = method(...args)
    // The promise of a job's run is also iterable, which a derived promise would not be.
    if (code === undefined || !(result instanceof Promise) || Symbol.asyncIterator in result) return result
    return result.then((value) => {
      passWarnings(o, code, value)
      return value
    })
  }
}

/**
 * Copies results. A manager in the app's own process returns the frozen rows of its store, and the app should get the same plain
 * objects as a remote client.
 */
export function withCopiedResults(caller: ControlCaller): ControlCaller {
  return {
    ...(caller.stopping && { stopping: caller.stopping }),
    call(method, params, head) {
      const result = caller.call(method, params, head)
      return uncopied.has(method) ? result : result.then(copyResult, rethrowWithCopiedDetail)
    },
    stream(method, params, signal, head) {
      const items = caller.stream(method, params, signal, head)
      return uncopied.has(method) ? items : copyEach(items, copyResult)
    },
  }
}

/** The error's `detail` is copied too, because the store keeps it to respond to retries. */
function rethrowWithCopiedDetail(error: unknown): never {
  throw isSkeinError(error) ? Object.assign(error, { detail: copyResult(error.detail) }) : error
}
