/**
 * The public types and RPC declarations of `cluster.namespaces`. A namespace is one team's part of a cluster, with its own
 * objects, quotas and permitted settings. `define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import type { BuildSettings } from '../../model/data/image-build.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { NamespaceSettings, SettingsChange } from '../../model/tenants/namespace-settings.js'
import type { Quota, QuotaUse } from '../../model/tenants/quota.js'
import type { Call } from './call.js'
import { defineMethod, returns } from './define.js'
import type { NetworkSpec } from './networks.js'
import type { Filter, List, Meta } from './objects.js'
import { byFilter, count, labelChange, labels, shortText, spec } from './schemas.js'

/** The objects of one team. Every cluster has `default`, for calls that name none. */
export interface Namespace extends Meta, NamespaceSettings {
  /** Unique in the cluster. */
  readonly name: string
  /** Key-value labels, by which lists can be filtered. */
  readonly labels: Readonly<Record<string, string>>
  /** A purge has begun. The namespace accepts no new objects, and is removed once it is empty. */
  readonly isPurging?: true
}

/** A namespace, and how much of each quota it uses. */
export interface NamespaceDetail extends Namespace {
  /** Each quota that holds, with its current usage. */
  readonly usage: { readonly [Name in keyof Quota]-?: QuotaUse }
  /** From `create` only: what earlier namespaces of this name have left on the nodes. The new namespace gets none of it. */
  readonly earlier?: readonly EarlierData[]
}

/** The data of a namespace that was removed, or that is newer than the backup from which the cluster was restored. */
export interface EarlierData {
  /** That namespace's id, for `adopt`. */
  readonly id: string
  /** The volumes of which the nodes have the data or a copy. */
  readonly volumes: readonly string[]
  /** The names of those nodes. */
  readonly nodeNames: readonly string[]
}

/** The name and the first settings that `namespaces.create` takes. */
export interface NamespaceSpec extends SettingsChange {
  /** 1 to 40 small letters, digits and `-`. */
  readonly name: string
  /** The id of an earlier namespace of this name, whose volumes and copies the new one gets. */
  readonly adopt?: string | undefined
  /** Key-value labels, by which lists can be filtered. */
  readonly labels?: Readonly<Record<string, string>> | undefined
}

/** A list replaces the namespace's list. */
export interface NamespaceChange extends SettingsChange {
  /** Rejects the change unless the namespace still has this version. */
  readonly version?: number | undefined
  /** Added to the labels. Null removes a label. */
  readonly labels?: Readonly<Record<string, string | null>> | undefined
}

/** A planned change, for `namespaces.check`. */
export interface CheckedChange {
  /** The services to create or replace. */
  readonly services?: readonly ServiceSpec[] | undefined
  /** The names of the services to remove. Quotas limit the state after the whole change. */
  readonly removed?: readonly string[] | undefined
  /** The networks to create. */
  readonly networks?: readonly NetworkSpec[] | undefined
  /** The images to build. */
  readonly builds?: readonly BuildSettings[] | undefined
  /** The secrets to create. */
  readonly secrets?: readonly SizedPayload[] | undefined
  /** The configs to create. */
  readonly configs?: readonly SizedPayload[] | undefined
}

/** A secret or config without its data, for checking a change against quotas. */
export interface SizedPayload {
  /** The name of the secret or config. */
  readonly name: string
  /** The size of its data and labels. */
  readonly sizeBytes: number
}

/** A setting, host or port that the namespace may not use. */
export interface ClosedSetting {
  /** The kind of object that has the setting. */
  readonly kind: 'service' | 'network' | 'build'
  /** The object's name, or the build's image. */
  readonly name: string
  /** The setting's key path, such as `task.container.privileged`. */
  readonly path: string
  /** What is wrong, and who can change it. */
  readonly why: string
}

/** The objects of one sort that a namespace holds. */
export interface NamespaceContent {
  /** In words, such as `services` or `copies of volumes`. */
  readonly sort: string
  /** How many there are. */
  readonly count: number
  /** The first 100 names. */
  readonly names: readonly string[]
}

/** Makes `namespaces.remove` also remove all that the namespace holds. */
export interface PurgeOptions extends Call {
  /** Also removes all that the namespace holds, including the data in its volumes and their copies. */
  readonly purge: boolean
  /** Returns when the namespace is gone. Without `deadlineMs`, the wait ends after five minutes. Default true. */
  readonly wait?: boolean | undefined
}

/**
 * `cluster.namespaces`: divides a cluster among teams, and sets what each may use. Namespaces are stable for your own teams.
 * Hosting untrusted tenants is a preview feature; see docs/reference/stability.md.
 */
export interface Namespaces {
  /**
   * Creates a namespace, with a network `default` of its own.
   * @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_FORBIDDEN, ERR_SKEIN_PORT_IN_USE (a host or port is taken)
   */
  create(spec: NamespaceSpec, o?: Call): Promise<NamespaceDetail>
  /** Looks up by name. @throws ERR_SKEIN_NOT_FOUND */
  get(name: string, o?: Call): Promise<NamespaceDetail>
  /** Lists the namespaces that the caller may use, including `default`. */
  list(filter?: Filter & Call, o?: Call): Promise<List<Namespace>>
  /**
   * Changes what `change` names, and keeps the rest.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN, ERR_SKEIN_OVER_QUOTA (a quota below present use), ERR_SKEIN_PORT_IN_USE,
   * ERR_SKEIN_PRECONDITION (a service uses what the change takes away), ERR_SKEIN_VERSION_CONFLICT
   */
  update(name: string, change: NamespaceChange, o?: Call): Promise<NamespaceDetail>
  /**
   * Lists the settings in a change that the call's namespace may not use. In `default`, those are other namespaces' hosts and
   * ports. Changes nothing.
   * @throws ERR_SKEIN_OVER_QUOTA if all settings are allowed, but the change would exceed a quota; ERR_SKEIN_INVALID_SPEC
   */
  check(change: CheckedChange, o?: Call): Promise<readonly ClosedSetting[]>
  /** Lists what a purge would remove. @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN, ERR_SKEIN_PRECONDITION for `default` */
  contents(name: string, o?: Call): Promise<readonly NamespaceContent[]>
  /**
   * Purges a namespace, and resolves with the contents that are removed. The leader finishes a purge even if the caller
   * disconnects.
   * @throws ERR_SKEIN_FORBIDDEN, ERR_SKEIN_PRECONDITION for `default`, ERR_SKEIN_TIMEOUT with what is left at the deadline
   */
  remove(name: string, o: PurgeOptions): Promise<readonly NamespaceContent[]>
  /** Removes an empty namespace. @throws ERR_SKEIN_PRECONDITION with what the namespace still holds, and for `default` */
  remove(name: string, o?: Call): Promise<void>
}

const sized = v.optional(v.array(v.strictObject({ name: shortText, sizeBytes: count })))
const byName = v.strictObject({ name: shortText })

/** @internal */
export const namespaceMethods = {
  'namespaces.create': defineMethod({
    params: v.strictObject({ name: v.string(), labels, settings: v.optional(v.unknown()), adopt: v.optional(shortText) }),
    // Only a leader of 0.10.0 sets `warning`: it does not block the metadata service by default.
    result: returns<NamespaceDetail & { readonly warning?: string }>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'clusterAdmin',
    auditedIn: 'name',
  }),
  'namespaces.get': defineMethod({
    params: byName,
    result: returns<NamespaceDetail>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'any',
  }),
  'namespaces.list': defineMethod({
    params: byFilter,
    result: returns<List<Namespace>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'any',
    isList: true,
  }),
  'namespaces.update': defineMethod({
    params: v.strictObject({
      name: shortText,
      labels: labelChange.entries.labels,
      settings: v.optional(v.unknown()),
      version: v.optional(count),
    }),
    result: returns<NamespaceDetail>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'clusterAdmin',
    auditedIn: 'name',
  }),
  'namespaces.check': defineMethod({
    params: v.strictObject({
      services: v.optional(v.array(spec)),
      removed: v.optional(v.array(shortText)),
      networks: v.optional(v.array(v.looseObject({ name: shortText }))),
      builds: v.optional(
        v.array(v.looseObject({ image: shortText, labels: v.optional(labels), network: v.optional(shortText) })),
      ),
      secrets: sized,
      configs: sized,
    }),
    result: returns<{ readonly items: readonly ClosedSetting[] }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  'namespaces.contents': defineMethod({
    params: byName,
    result: returns<readonly NamespaceContent[]>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'clusterAdmin',
  }),
  /** Returns the contents that will be removed. A retry with the same request id lists nothing. */
  'namespaces.purge': defineMethod({
    params: byName,
    result: returns<readonly NamespaceContent[]>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'clusterAdmin',
    auditedIn: 'name',
  }),
  'namespaces.remove': defineMethod({
    params: byName,
    target: ['name'],
    access: 'operators',
    keyRole: 'clusterAdmin',
    auditedIn: 'name',
  }),
}
