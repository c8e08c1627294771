/** Namespaces: one for each team. */

import * as v from 'valibot'
import type { Call } from './call.js'
import { returns, verb } from './define.js'
import type { Filter, List, Meta } from './objects.js'
import { byFilter, labelChange, labels, shortText } from './schemas.js'

/** The objects of one team. Every cluster has `default`, for calls that name none. */
export interface Namespace extends Meta {
  /** Unique in the cluster. */
  readonly name: string
  /** Your own notes, by which lists can be filtered. */
  readonly labels: Readonly<Record<string, string>>
}

export interface NamespaceSpec {
  /** 1 to 40 small letters, digits and `-`. */
  readonly name: string
  /** Your own notes, by which lists can be filtered. */
  readonly labels?: Readonly<Record<string, string>>
}

export interface NamespaceChange {
  /** Added to the labels. Null removes a label. */
  readonly labels?: Readonly<Record<string, string | null>>
}

export interface Namespaces {
  /**
   * Creates a namespace, with a network `default` of its own.
   * @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_FORBIDDEN
   */
  create(spec: NamespaceSpec, o?: Call): Promise<Namespace>
  /** Looks up by name. @throws ERR_SKEIN_NOT_FOUND */
  get(name: string, o?: Call): Promise<Namespace>
  /** Lists the namespaces that the caller may use, including `default`. */
  list(filter?: Filter, o?: Call): Promise<List<Namespace>>
  /** Changes what `change` names, and keeps the rest. @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN */
  update(name: string, change: NamespaceChange, o?: Call): Promise<Namespace>
  /** Removes an empty namespace. @throws ERR_SKEIN_PRECONDITION with what the namespace still holds, and for `default` */
  remove(name: string, o?: Call): Promise<void>
}

const byName = v.strictObject({ name: shortText })

/** @internal */
export const namespaceVerbs = {
  'namespaces.create': verb({
    params: v.strictObject({ name: v.string(), labels }),
    result: returns<Namespace>(),
    effect: 'write',
    access: 'operators',
    keyRole: 'clusterAdmin',
    level: 5,
  }),
  'namespaces.get': verb({
    params: byName,
    result: returns<Namespace>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'any',
    level: 5,
  }),
  'namespaces.list': verb({
    params: byFilter,
    result: returns<List<Namespace>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'any',
    level: 5,
    isList: true,
  }),
  'namespaces.update': verb({
    params: v.strictObject({ name: shortText, labels: labelChange.entries.labels }),
    result: returns<Namespace>(),
    effect: 'write',
    access: 'operators',
    keyRole: 'clusterAdmin',
    level: 5,
  }),
  'namespaces.remove': verb({
    params: byName,
    result: returns<null>(),
    effect: 'write',
    access: 'operators',
    keyRole: 'clusterAdmin',
    level: 5,
  }),
}
