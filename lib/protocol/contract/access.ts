/**
 * The public types and RPC declarations of `cluster.access`. An access key is a revocable credential with one role, for people
 * and programs that should not get a join string. `define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import { dayMs } from '../../base/clock.js'
import { accessKeysMax, type KeyRole, keyRoles } from '../../model/tenants/access-key.js'
import type { Call, WarningCall } from './call.js'
import { defineMethod, returns } from './define.js'
import type { List, Meta } from './objects.js'
import { byRef, shortText } from './schemas.js'

/** What the cluster knows about an access key. */
export interface AccessKey extends Meta {
  /** Unique in its namespace. Events and the audit trail name the caller by it. */
  readonly name: string
  /** What the key may do. */
  readonly role: KeyRole
  /** `cluster` for an admin without a namespace. Any other key reaches only its own namespace. */
  readonly reach: 'cluster' | 'namespace'
  /** The caller that created the key, named as in events. */
  readonly createdBy: string
  /** When the key expires. Absent if it never does. An expired key stays in the list until it is revoked. */
  readonly expiresAt?: Date
  /** The start of the last hour in which the key was connected. Absent if it never was. */
  readonly lastUsedAt?: Date
}

/** An access key with its secret string, which the cluster cannot show again. */
export interface NewAccessKey extends AccessKey {
  /** The string for `connect()` and `--connect`. It cannot be shown again. */
  readonly key: string
}

/** What `access.create` needs: a name, a role, and optionally a namespace and a lifetime. */
export interface AccessKeySpec {
  /** 1 to 63 letters, digits, `-`, `_`, `.` and `@`. */
  readonly name: string
  /** What the key may do. */
  readonly role: KeyRole
  /** Default: the namespace of the call or of the caller's key. Without any, an admin gets the cluster and other roles `default`. */
  readonly namespace?: string | undefined
  /** Milliseconds from now until the key expires. Default: never. */
  readonly expiresInMs?: number | undefined
}

/** `cluster.access`: credentials for people and programs, each with a role and revocable by itself. */
export interface AccessKeys {
  /**
   * Creates a key. The key is made in this process, and the cluster gets only a hash of its public half.
   * @example
   * const { key } = await cluster.access.create({ name: 'ci', role: 'deployer', namespace: 'shop' })
   * console.log(key)
   * @throws ERR_SKEIN_ALREADY_EXISTS, also if `requestId` is that of a call that has returned its key; ERR_SKEIN_TOO_LARGE,
   * ERR_SKEIN_FORBIDDEN
   */
  create(spec: AccessKeySpec, o?: Call): Promise<NewAccessKey>
  /** Lists the keys of the call's namespace. The cluster's admin gets all keys, unless it names a namespace. */
  list(o?: Call): Promise<List<AccessKey>>
  /** The key that makes this call, for any role and also without a quorum. Undefined for a caller that has no access key. */
  self(o?: Call): Promise<AccessKey | undefined>
  /**
   * Revokes a key, and closes its connections and streams. `ref` is the name or the id of a key in `list`.
   * The keys that it has created keep working, and a warning names them.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS if several namespaces have the name
   */
  revoke(ref: string, o?: WarningCall): Promise<void>
}

/** A hundred years. */
const lifetimeMsMax = 36_525 * dayMs
const lifetimeMessage = 'expected milliseconds above 0, and at most 100 years'

/** @internal */
export const accessMethods = {
  /** The caller generates the key pair, and sends only `fingerprint`, the hash of the public key. */
  'access.create': defineMethod({
    params: v.strictObject({
      name: v.string(),
      role: v.picklist(keyRoles, `expected one of ${keyRoles.join(', ')}`),
      fingerprint: v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/)),
      expiresInMs: v.optional(
        v.pipe(v.number(lifetimeMessage), v.minValue(1, lifetimeMessage), v.maxValue(lifetimeMsMax, lifetimeMessage)),
      ),
    }),
    result: returns<{ readonly created: AccessKey; readonly anchor: string; readonly addresses: readonly string[] }>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'admin',
  }),
  'access.list': defineMethod({
    result: returns<List<AccessKey>>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'admin',
    isList: true,
  }),
  'access.self': defineMethod({
    result: returns<{ readonly key?: AccessKey }>(),
    effect: 'read',
    stale: 'always',
    access: 'everybody',
    keyRole: 'any',
  }),
  'access.revoke': defineMethod({
    params: byRef,
    /** `survivors` are the keys that the revoked key created, directly or indirectly. Null if there are none. */
    result: returns<{ readonly survivors: readonly string[] } | null>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'admin',
  }),
  /** A manager reports the keys that have links to it, once an hour for each key. */
  'access.used': defineMethod({
    params: v.strictObject({ ids: v.pipe(v.array(shortText), v.maxLength(accessKeysMax)) }),
    target: [],
    access: 'managers',
    keyRole: 'none',
    audit: 'refusals',
  }),
}
