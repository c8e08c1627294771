/**
 * The manager's RPC handlers for access keys, which are revocable credentials with one role. The client generates a key's secret,
 * and the cluster stores only its fingerprint. A key verifies the cluster by an anchor: a certificate that signs the cluster's
 * root CAs, so that the key survives a CA rotation. All keys created under one root share an anchor.
 */

import { SkeinError } from '../../../base/errors.js'
import {
  checkKeyName,
  hourOf,
  idOfKey,
  type KeyAnchor,
  type AccessKeyRecord as KeyRecord,
} from '../../../model/tenants/access-key.js'
import { inNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import type { AccessKey, accessMethods } from '../../../protocol/contract/access.js'
import { confinedNamespaceOf } from '../../../protocol/contract/principal.js'
import { digestOf, issuingRoot, makeAnchor } from '../../../protocol/security/index.js'
import { keysCreatedBy } from '../../../protocol/store/resources/access-key/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { ControlDeps } from './deps.js'
import { byName } from './filter.js'
import type { CallContext, Handlers } from './handlers.js'
import { type CommandWriter, callerName } from './writer.js'

export function accessHandlers(deps: ControlDeps, { submit, once }: CommandWriter): Handlers<keyof typeof accessMethods> {
  const view = () => deps.store.view()
  /** Keys that are created at the same time share the new anchor. */
  let newest: { readonly root: string; readonly anchor: Promise<KeyAnchor> } | undefined
  const currentAnchor = async (): Promise<KeyAnchor> => {
    const { cluster } = view()
    if (cluster === undefined)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'the cluster is still bootstrapping; try again', {
        what: 'founding',
        reason: 'starting',
      })
    const root = digestOf(issuingRoot(cluster.access).certificate)
    for (const anchor of view().keyAnchors()) if (anchor.root === root) return anchor
    if (newest?.root !== root) newest = { root, anchor: makeAnchor(root, deps.sealSecret) }
    return await newest.anchor
  }
  return {
    'access.create': async ({ name, role, fingerprint, expiresInMs }, context) => {
      checkKeyName(name)
      const anchor = await currentAnchor()
      const key = {
        name,
        keyRole: role,
        fingerprint,
        anchor: anchor.id,
        createdBy: callerName(view(), context),
        ...inNamespace(context.namespace),
        reachesAll: role === 'admin' && context.isClusterWide === true,
        ...(expiresInMs !== undefined && { expiresAtMs: Math.ceil(deps.clock.wallMs() + expiresInMs) }),
      }
      const first = view().keyAnchor(anchor.id) === undefined ? [{ op: 'access.anchor', ...anchor } as const] : []
      await submit([{ op: 'access.create', ...key }, ...first], context)
      const record = view().accessKey(idOfKey(fingerprint))
      if (record === undefined || namespaceOf(record) !== context.namespace) throw alreadyCreatedError(name)
      return { created: toAccessKey(record), anchor: record.anchor, addresses: deps.managerAddresses() }
    },
    'access.list': async (_, context) => {
      const keys = keysFor(view(), context).sort(
        (a, b) => byName({ name: namespaceOf(a) }, { name: namespaceOf(b) }) || byName(a, b),
      )
      return { items: keys.map(toAccessKey), version: view().version, stale: false }
    },
    'access.self': async (_, { principal }) => {
      const record = principal.key && view().accessKey(principal.key.id)
      return record === undefined ? {} : { key: toAccessKey(record) }
    },
    'access.revoke': async ({ ref }, context) => {
      let survivors: readonly string[] = []
      // `once` skips the action if this request id has already been applied.
      await once(context, () => {
        const key = findKey(keysFor(view(), context), ref)
        const { id, name, namespace } = key
        survivors = keysCreatedBy(view(), key, deps.clock.wallMs()).map((each) =>
          each.namespace === undefined ? each.name : `${each.name} (--namespace ${each.namespace})`,
        )
        // The cluster's admin need not name the namespace, and may give an id.
        const audit = context.audit && { ...context.audit, name, ...inNamespace(namespace) }
        return submit([{ op: 'access.revoke', id }], { ...context, audit })
      })
      return survivors.length === 0 ? null : { survivors }
    },
    'access.used': async ({ ids }, context) => {
      await submit([{ op: 'access.used', ids: [...ids], hourMs: hourOf(deps.clock.wallMs()) }], context)
      return null
    },
  }
}

/** The keys that the caller may see. A caller that is confined to a namespace never sees the cluster-wide admin keys. */
function keysFor(view: StoreView, context: CallContext): KeyRecord[] {
  if (context.isClusterWide) return [...view.accessKeys()]
  const keys = [...view.accessKeysIn(context.namespace)]
  return confinedNamespaceOf(context.principal) === undefined ? keys : keys.filter(({ reachesAll }) => !reachesAll)
}

function findKey(keys: readonly KeyRecord[], ref: string): KeyRecord {
  const byId = keys.filter(({ id }) => id === ref)
  const found = byId.length > 0 ? byId : keys.filter(({ name }) => name === ref)
  const [key, another] = found
  const detail = { kind: 'access key', ref }
  if (key === undefined) throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no access key ${ref}; skein access ls lists them`, detail)
  if (another === undefined) return key
  const some = found.slice(0, 5)
  const message = `access key ${ref}: ${found.length} namespaces have one, such as ${some.map(namespaceOf).join(', ')}; name the namespace`
  throw new SkeinError('ERR_SKEIN_AMBIGUOUS', message, { ...detail, candidates: some.map(({ id }) => id) })
}

function toAccessKey({
  id,
  name,
  role,
  namespace,
  reachesAll,
  createdBy,
  createdAtMs,
  expiresAtMs,
  usedAtMs,
  version,
}: KeyRecord): AccessKey {
  return {
    id,
    name,
    ...inNamespace(namespace),
    role,
    reach: reachesAll ? 'cluster' : 'namespace',
    version,
    createdBy,
    createdAt: new Date(createdAtMs),
    updatedAt: new Date(createdAtMs),
    ...(expiresAtMs !== undefined && { expiresAt: new Date(expiresAtMs) }),
    ...(usedAtMs !== undefined && { lastUsedAt: new Date(usedAtMs) }),
  }
}

function alreadyCreatedError(name: string): SkeinError {
  const message = `access key ${name}: an earlier call with this requestId has created a key, which cannot be shown again; revoke it, and use a new requestId`
  return new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'access key', name })
}
