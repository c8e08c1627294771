/**
 * The RPC methods for secrets and configs. A secret's value is encrypted before it reaches the store, and no method returns it.
 * Operators may read a config's data.
 */

import { timingSafeEqual } from 'node:crypto'
import type { Config as ConfigRecord } from '../../../model/data/config.js'
import { checkPayload, checkPayloadName, type PayloadKind } from '../../../model/data/payload.js'
import type { Secret as SecretRecord } from '../../../model/data/secret.js'
import { checkLabels } from '../../../model/nodes/check-node.js'
import { checkedNote } from '../../../model/object-note.js'
import { inNamespace, type Visibility } from '../../../model/tenants/namespace.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import type { Config, ConfigWithData, payloadMethods, Secret } from '../../../protocol/contract/data/payloads.js'
import type { Filter } from '../../../protocol/contract/objects.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import { findConfig, findSecret } from '../../../protocol/store/queries.js'
import type { ControlDeps } from './deps.js'
import { byName, matchesListFilter } from './filter.js'
import type { Handlers } from './handlers.js'
import { idFrom } from './object-id.js'
import { ownCopy } from './present/present.js'
import type { CommandWriter } from './writer.js'

type PayloadMethod = keyof typeof payloadMethods

export function payloadHandlers(deps: ControlDeps, { submit, once }: CommandWriter): Handlers<PayloadMethod> {
  const { store, sealSecret: seal, openSecret: open } = deps
  const view = () => store.view()
  const secretOf = (ref: string, visibility: Visibility): SecretRecord => findSecret(namespaceView(view(), visibility), ref)
  const configOf = (ref: string, visibility: Visibility): ConfigRecord => findConfig(namespaceView(view(), visibility), ref)
  const list = <Row extends SecretRecord | ConfigRecord, Item>(
    rows: Iterable<Row>,
    filter: Filter,
    present: (row: Row) => Item,
  ) => {
    const found = [...rows].filter((each) => matchesListFilter(each, filter)).sort(byName)
    return { items: found.map(present), version: view().version, stale: false }
  }
  return {
    'secrets.create': async (params, context) => {
      const id = idFrom(context.requestId)
      const { data, ...head } = checked('secret', params)
      await submit([{ op: 'secret.create', id, ...head, sealed: seal(id, data), ...inNamespace(context.namespace) }], context)
      return presentSecret(secretOf(id, context))
    },
    'secrets.get': async ({ ref }, context) => presentSecret(secretOf(ref, context)),
    'secrets.matches': async ({ ref, data }, context) => {
      const value = open(secretOf(ref, context))
      return value.length === data.length && timingSafeEqual(value, data)
    },
    'secrets.list': async ({ filter }, context) => list(namespaceView(view(), context).secrets(), filter, presentSecret),
    'secrets.update': async ({ ref, labels }, context) => {
      const { id } = secretOf(ref, context)
      await submit([{ op: 'secret.update', id, labels }], context)
      return presentSecret(secretOf(id, context))
    },
    'secrets.remove': async ({ ref }, context) =>
      await once(context, () => submit([{ op: 'secret.remove', id: secretOf(ref, context).id }], context)),
    'configs.create': async (params, context) => {
      const id = idFrom(context.requestId)
      await submit([{ op: 'config.create', id, ...checked('config', params), ...inNamespace(context.namespace) }], context)
      return presentConfig(configOf(id, context))
    },
    'configs.get': async ({ ref }, context) => presentWithData(configOf(ref, context)),
    'configs.list': async ({ filter }, context) => list(namespaceView(view(), context).configs(), filter, presentConfig),
    'configs.update': async ({ ref, labels }, context) => {
      const { id } = configOf(ref, context)
      await submit([{ op: 'config.update', id, labels }], context)
      return presentConfig(configOf(id, context))
    },
    'configs.remove': async ({ ref }, context) =>
      await once(context, () => submit([{ op: 'config.remove', id: configOf(ref, context).id }], context)),
  }
}

type NewPayload = MethodParams<'secrets.create'>

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_TOO_LARGE */
function checked(kind: PayloadKind, { name, labels, data, note }: NewPayload): NewPayload {
  return { name: checkPayloadName(name), labels: checkLabels(labels), data: checkPayload(kind, data), ...checkedNote(note) }
}

/** Omits the value, even in encrypted form. */
function presentSecret({ id, name, labels, version, createdAtMs, updatedAtMs, namespace, note }: SecretRecord): Secret {
  return {
    id,
    name,
    labels,
    version,
    createdAt: new Date(createdAtMs),
    updatedAt: new Date(updatedAtMs),
    ...inNamespace(namespace),
    ...(note !== undefined && { note }),
  }
}

function presentConfig({ id, name, labels, data, version, createdAtMs, updatedAtMs, namespace, note }: ConfigRecord): Config {
  const dates = { createdAt: new Date(createdAtMs), updatedAt: new Date(updatedAtMs), ...inNamespace(namespace) }
  return { id, name, labels, sizeBytes: data.length, version, ...dates, ...(note !== undefined && { note }) }
}

function presentWithData(config: ConfigRecord): ConfigWithData {
  return { ...presentConfig(config), data: ownCopy(config.data) }
}
