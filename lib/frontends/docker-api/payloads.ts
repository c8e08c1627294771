/**
 * The Docker API's `/secrets` and `/configs` routes. They share one implementation, in which a "payload" is a secret or a config.
 */

import { isSkeinError } from '../../base/errors.js'
import type { PayloadKind } from '../../model/data/payload.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { namesUsed } from '../../model/stacks/generations.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Configs, Secret, Secrets } from '../../protocol/contract/data/payloads.js'
import { bytes, mapOf, string, struct } from './decode.js'
import { notFound, outOfSequence, rpcError, unsupported } from './errors.js'
import { labelsForData } from './generations.js'
import { usersIn } from './in-use.js'
import { metaOf } from './meta.js'
import { type ApiRequest, type ApiRoute, type DockerApiDeps, empty, json, route } from './route.js'
import { noteFor, sentIn } from './services/sent-note.js'
import { labelChange, UpdateQueue } from './services/updates.js'

const driver = struct({ Name: string, Options: mapOf(string) })
const payloadSpec = struct({ Name: string, Labels: mapOf(string), Data: bytes, Driver: driver, Templating: driver })

type Payload = Secret & { readonly data?: Uint8Array }

/** Swarm lists configs with their data, and Ansible compares it. Past this total, a list leaves the data of the rest out. */
const listedBytesMax = 16 * 1024 ** 2
const readsAtOnce = 16

export function payloadRoutes(deps: DockerApiDeps): readonly ApiRoute[] {
  return [...routesOf(deps, 'secret', deps.cluster.secrets), ...routesOf(deps, 'config', deps.cluster.configs)]
}

function routesOf(
  { cluster, rights, logger }: DockerApiDeps,
  kind: PayloadKind,
  payloads: Secrets | Configs,
): readonly ApiRoute[] {
  const updates = new UpdateQueue()

  /** A viewer may list configs, but not get one, because that returns the data. */
  async function find(ref: string, call: Call): Promise<Payload> {
    if (kind === 'secret' || (await rights()).seesValues) return await payloads.get(ref, call)
    const { items } = await payloads.list({}, call)
    const found = items.find(({ id, name }) => id === ref || name === ref || (ref.length >= 6 && id.startsWith(ref)))
    if (found === undefined) throw notFound(kind, ref)
    return found
  }

  async function withData(configs: readonly Payload[], call: Call): Promise<readonly Payload[]> {
    const full: Payload[] = []
    for (let size = 0; full.length < configs.length && size < listedBytesMax;) {
      const batch = configs.slice(full.length, full.length + readsAtOnce).map((config) =>
        cluster.configs.get(config.id, call).catch((error: unknown): Payload => {
          if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return config // removed since the list
          throw error
        }),
      )
      for (const config of await Promise.all(batch)) {
        full.push(config)
        size += config.data?.length ?? 0
      }
    }
    return [...full, ...configs.slice(full.length)]
  }

  async function list({ query, call }: ApiRequest) {
    const filters = query.filters(['id', 'name', 'names', 'label'])
    const found = (await payloads.list({}, call)).items.filter(
      ({ id, name, labels }) =>
        filters.prefix('id', id) &&
        filters.prefix('name', name) &&
        filters.exact('names', name) &&
        filters.labels('label', labels),
    )
    const hasData = kind === 'config' && (await rights()).seesValues
    return json((hasData ? await withData(found, call) : found).map(dockerPayloadOf))
  }

  async function create({ body, call }: ApiRequest) {
    const { Name: name = '', Labels: labels = {}, Data: data = new Uint8Array(), Driver, Templating } = await body(payloadSpec)
    if (Driver?.Name) throw unsupported(`the secret driver ${Driver.Name}`, 'store the value itself with `skein secret create`')
    const isTemplate = Boolean(Templating?.Name)
    // skein has no field for `Templating`. It is stored in the object's free-form `note`, from which `sentIn` reads it back.
    const { id } = await payloads.create({ name, labels, data, ...noteFor(isTemplate ? { Templating } : {}) }, call)
    const warning = `${kind} ${name}: skein fills in no template, so tasks get the data as it was sent`
    // Docker's command prints no warning of this response.
    if (isTemplate) logger.warn({}, warning)
    // The engine sends `ID`, and clients that were generated from its definition read `Id`.
    return json({ ID: id, Id: id, ...(isTemplate && { Warnings: [warning] }) }, 201)
  }

  async function update({ ref, query, body, call }: ApiRequest) {
    const { Name, Labels = {}, Data } = await body(payloadSpec)
    const version = query.version(kind)
    const first = await payloads.get(ref, call)
    const { id, name } = first
    // Data cannot be updated, so any that is sent must match this object or a later version of it, such as `NAME-2` from
    // `skein stack deploy`. `added` has the label that names such a later version, and is undefined if nothing matches.
    const added = Data?.length ? await labelsForData(cluster, kind, first, Data, call) : {}
    if (Name !== name || added === undefined) throw rpcError('InvalidArgument', 'only updates to Labels are allowed')
    await updates.take(id, async () => {
      const now = await payloads.get(id, call)
      if (now.version !== version) throw outOfSequence()
      const labels = labelChange(now.labels, { ...Labels, ...added })
      // Each `docker stack deploy` sends every secret and config again, and should leave no trace if nothing differs.
      const isChanged = Object.entries(labels).some(([label, value]) => now.labels[label] !== value)
      if (isChanged) await payloads.update(id, { labels }, call)
    })
    return empty()
  }

  async function remove({ ref, call }: ApiRequest) {
    await payloads.remove(ref, call).catch((error: unknown) => {
      const use = usersIn(error)
      if (use === undefined) throw error
      const services = use.users.includes(',') ? 'services' : 'service'
      throw rpcError('InvalidArgument', `${kind} '${use.name}' is in use by the following ${services}: ${use.users}`)
    })
    return empty(204)
  }

  return [
    route(`GET /${kind}s`, list),
    route(`POST /${kind}s/create`, create),
    route(`GET /${kind}s/{id}`, async ({ ref, call }) => json(dockerPayloadOf(await find(ref, call)))),
    route(`POST /${kind}s/{id}/update`, update),
    route(`DELETE /${kind}s/{id}`, remove),
  ]
}

/**
 * skein does not expand templated secrets and configs. The docker CLI prints warnings for services but not for configs, so each
 * service that mounts a template gets the warning.
 * @throws {DockerError} 400 for a new use of a templated secret, or of a template that refers to a secret, because the unexpanded
 * text would become the password
 */
export async function templateWarnings(
  { cluster }: DockerApiDeps,
  { call }: ApiRequest,
  spec: ServiceSpec,
  was?: ServiceSpec,
): Promise<readonly string[]> {
  const warnings: string[] = []
  for (const kind of ['secret', 'config'] as const) {
    const used = namesUsed(spec, kind)
    const stored: readonly Secret[] = used.length === 0 ? [] : (await cluster[`${kind}s`].list({}, call)).items
    for (const { id, name } of stored.filter((each) => used.includes(each.name) && sentIn(each, payloadSpec).Templating)) {
      const message = `${kind} ${name}: skein fills in no template; store the finished text under another name`
      const isNew = was === undefined || !namesUsed(was, kind).includes(name)
      if (
        isNew &&
        (kind === 'secret' || /\{\{[^{}]*\bsecret\b/.test(Buffer.from((await cluster.configs.get(id, call)).data).toString()))
      )
        throw rpcError('InvalidArgument', message)
      warnings.push(message)
    }
  }
  return warnings
}

function dockerPayloadOf(payload: Payload) {
  const { name, labels, data } = payload
  const { Templating } = sentIn(payload, payloadSpec)
  return {
    ...metaOf(payload),
    Spec: {
      Name: name,
      Labels: labels,
      ...(data && { Data: Buffer.from(data).toString('base64') }),
      ...(Templating && { Templating }),
    },
  }
}
