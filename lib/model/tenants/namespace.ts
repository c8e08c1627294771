/**
 * A namespace holds one team's objects. Records in `default` omit the `namespace` field, so their encoding is the same as in
 * earlier releases.
 */

import { SkeinError } from '../../base/errors.js'
import { checkSchema, text } from '../validate.js'
import type { NamespaceSettings } from './namespace-settings.js'

export const defaultNamespace = 'default'
/** In place of a name: every namespace that the caller may see. For reads only. */
export const allNamespaces = '*'
export const namespacesMax = 10_000

/** A DNS label without capitals, so that a name fits into host names and into the names of an engine's objects. */
export const namespaceForm = /^(?=.{1,40}$)[a-z0-9](?:[-a-z0-9]*[a-z0-9])?$/
export const expectedNamespace = '1 to 40 small letters, digits and -, first and last a letter or digit'
const nameSchema = text(namespaceForm, expectedNamespace)

/** A record that belongs to a namespace. */
export interface InNamespace {
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
}

/** The replicated record. Its id is also the id of the namespace's network `default`. */
export interface Namespace extends NamespaceSettings {
  readonly id: string
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly createdAtMs: number
  readonly updatedAtMs: number
  readonly version: number
  /** The leader removes what the namespace holds, and then the namespace. */
  readonly isPurging?: true
}

export function namespaceOf({ namespace }: { readonly namespace?: string | undefined }): string {
  return namespace ?? defaultNamespace
}

/** For views of the whole cluster, in which two namespaces may have the same name: `shop/web`, and `web` in `default`. */
export function qualifiedName({ namespace }: InNamespace, name: string): string {
  return namespace === undefined ? name : `${namespace}/${name}`
}

/** The field to spread into a record or an operation. */
export function inNamespace(namespace: string | undefined): InNamespace | undefined {
  return namespace === undefined || namespace === defaultNamespace ? undefined : { namespace }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkNamespaceName(value: unknown, path = 'name'): string {
  return checkSchema(nameSchema, value, path)
}

/** Tells a namespace from a later one of the same name. */
export type NamespaceRef = Pick<Namespace, 'id' | 'name'>

/** The error that ends a watch or a subscription. Neither continues into a later namespace of the same name. */
export function namespaceRemoved(name: string): SkeinError<'ERR_SKEIN_NOT_FOUND'> {
  return new SkeinError('ERR_SKEIN_NOT_FOUND', `namespace ${name} was removed`, { kind: 'namespace', ref: name })
}

/** What one call may see. Names are always looked up in `namespace`. */
export interface Visibility {
  readonly namespace: string
  /** Lists and ids reach every namespace. */
  readonly seesAll?: true
  /** Lists and ids also reach the tasks on this node, which that node has to run anyway. */
  readonly node?: string | undefined
}

export function canSee(
  { namespace, seesAll, node }: Visibility,
  record: InNamespace & { readonly node?: string | undefined },
): boolean {
  return namespaceOf(record) === namespace || seesAll === true || (node !== undefined && record.node === node)
}

/** Summarises a namespace's objects of one kind, such as `services: db, web and 3 more`. */
export function contentLine(
  { sort, count, names }: { readonly sort: string; readonly count: number; readonly names: readonly string[] },
  namesMax = names.length,
): string {
  return `${sort}: ${names.slice(0, namesMax).join(', ')}${count > namesMax ? ` and ${count - namesMax} more` : ''}`
}
