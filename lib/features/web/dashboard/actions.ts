/**
 * Validates and executes, in the dashboard's server, the actions that a user triggers in the browser, such as scaling a service
 * or draining a node.
 */
import type { IncomingMessage } from 'node:http'
import { json } from 'node:stream/consumers'
import * as v from 'valibot'
import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { defaultNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import { planDrain, planServiceRollback, rejectStale, stalePlanText } from './plans.js'
import type { DashboardAction } from './protocol.js'

/** The longest queue name and job id fit, even if JSON escapes every character. */
const bodyBytesMax = 1_536
const target = v.string()
const schema = v.variant('verb', [
  v.strictObject({ verb: v.literal('scale'), target, replicas: v.number() }),
  v.strictObject({ verb: v.picklist(['rollback', 'rollbackStack']), target, to: v.number(), version: v.number() }),
  v.strictObject({ verb: v.literal('drain'), target, version: v.number() }),
  v.strictObject({ verb: v.picklist(['restart', 'run', 'promote', 'abort', 'resume', 'activate', 'retryAll']), target }),
  v.strictObject({ verb: v.picklist(['stop', 'start', 'stopStack', 'startStack']), target }),
  v.strictObject({ verb: v.picklist(['retryJob', 'promoteJob', 'cancelJob']), target, id: v.string() }),
])
const methods = {
  restart: 'restart',
  promote: 'promoteRollout',
  abort: 'abortRollout',
  resume: 'resumeRollout',
  stop: 'stop',
  start: 'start',
} as const

/**
 * @param consumed The body, if the app's framework has already read it: as text, as bytes or parsed.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export async function readAction(request: IncomingMessage, consumed?: unknown): Promise<DashboardAction> {
  const fits = Number(request.headers['content-length']) <= bodyBytesMax
  const body = fits ? await jsonOf(request, consumed).catch(() => undefined) : undefined
  if (v.is(schema, body)) return body
  const message = `action: expected JSON of at most ${bodyBytesMax} bytes, with a known "verb", a target, and the version of its plan if it has one`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'action' })
}

async function jsonOf(request: IncomingMessage, consumed: unknown): Promise<unknown> {
  if (consumed === undefined) return await json(request)
  return typeof consumed === 'string' || Buffer.isBuffer(consumed) ? JSON.parse(consumed.toString()) : consumed
}

/** @param cluster May read all namespaces at once. A change must name one. */
export async function executeAction(cluster: Cluster, action: DashboardAction): Promise<unknown> {
  const { verb, target } = action
  if (verb === 'drain') rejectStale(await planDrain(cluster, target, {}), action.version)
  if (verb === 'drain' || verb === 'activate') return await cluster.namespace(defaultNamespace).nodes[verb](target)
  if (verb === 'run') {
    const { services, name } = scopeOf(cluster, target)
    const { job, version } = await services.get(name)
    if (job?.state !== 'running') return await services.restart(name, { ifVersion: version })
    const message = 'A run is in progress. Wait for it, or replace it with skein job run --force.'
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'job', reason: 'in-progress' })
  }
  if (verb === 'rollbackStack') {
    const { stacks, name } = scopeOf(cluster, target)
    return await stacks.rollback(name, { to: action.to, ifVersion: action.version, wait: false }).catch((error: unknown) => {
      // The client's message quotes the versions of both plans, which the page does not show.
      throw isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT') ? new SkeinError(error.code, stalePlanText, error.detail) : error
    })
  }
  if (verb === 'stopStack' || verb === 'startStack') {
    const { stacks, name } = scopeOf(cluster, target)
    return await stacks[verb === 'stopStack' ? 'stop' : 'start'](name, { wait: false })
  }
  if (verb === 'retryAll') {
    const { queues, name } = scopeOf(cluster, target)
    return await queues.retry(name)
  }
  if (verb === 'retryJob' || verb === 'promoteJob' || verb === 'cancelJob') return await changeJob(cluster, action)
  const service = await cluster.services.get(target)
  const { services } = cluster.namespace(namespaceOf(service))
  if (verb === 'scale') return await services.scale(service.id, action.replicas)
  if (verb === 'rollback') {
    rejectStale(await planServiceRollback(cluster, target, action.to, {}), action.version)
    return await services.rollback(service.id, { to: action.to })
  }
  return await services[methods[verb]](service.id)
}

async function changeJob(cluster: Cluster, { verb, target, id }: Extract<DashboardAction, { id: string }>): Promise<void> {
  const { queues, name } = scopeOf(cluster, target)
  const { change, failureReason } = {
    retryJob: { change: () => queues.retry(name, { ids: [id], deadlineMs: 10_000 }), failureReason: 'is no longer dead' },
    promoteJob: {
      change: () => queues.promote(name, [id]),
      failureReason: 'is no longer delayed, is reserved for a blocked worker',
    },
    cancelJob: { change: () => queues.cancel(name, [id]), failureReason: 'has already finished' },
  }[verb]
  if ((await change()) > 0) return
  const message = `Nothing was changed: job ${id} ${failureReason}, or was removed.`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'job', reason: 'not-applicable' })
}

/** @param qualified `shop/blog`, or `blog` in `default`. */
export function scopeOf(
  cluster: Cluster,
  qualified: string,
): Pick<Cluster, 'stacks' | 'services' | 'usage' | 'queues'> & { readonly name: string } {
  const at = qualified.indexOf('/')
  const { stacks, services, usage, queues } = cluster.namespace(at < 0 ? defaultNamespace : qualified.slice(0, at))
  return { stacks, services, usage, queues, name: qualified.slice(at + 1) }
}
