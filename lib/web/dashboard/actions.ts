/** The changes that an operator can make from the page. */
import type { IncomingMessage } from 'node:http'
import { json } from 'node:stream/consumers'
import * as v from 'valibot'
import { SkeinError } from '../../base/errors.js'
import type { Cluster } from '../../contract/cluster.js'
import { defaultNamespace, namespaceOf } from '../../model/namespace.js'
import type { Action } from './protocol.js'

const bodyBytesMax = 1_024
const schema = v.variant('verb', [
  v.strictObject({ verb: v.literal('scale'), target: v.string(), replicas: v.number() }),
  v.strictObject({ verb: v.picklist(['restart', 'rollback', 'drain', 'activate']), target: v.string() }),
])

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export async function readAction(request: IncomingMessage): Promise<Action> {
  const fits = Number(request.headers['content-length']) <= bodyBytesMax
  const body = fits ? await json(request).catch(() => undefined) : undefined
  if (v.is(schema, body)) return body
  const words = `action: expected JSON of at most ${bodyBytesMax} bytes, with a known verb and a target`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', words, { option: 'action' })
}

/** @param cluster May read all namespaces at once. A change must name one. */
export async function carryOut(cluster: Cluster, action: Action): Promise<unknown> {
  const { verb, target } = action
  if (verb === 'drain' || verb === 'activate') return await cluster.namespace(defaultNamespace).nodes[verb](target)
  const service = await cluster.services.get(target)
  const { services } = cluster.namespace(namespaceOf(service))
  return await (action.verb === 'scale'
    ? services.scale(service.id, action.replicas)
    : services[verb === 'restart' ? verb : 'rollback'](service.id))
}
