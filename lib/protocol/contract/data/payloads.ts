/**
 * The public types and RPC declarations of secrets and configs, together called payloads. A worker cannot request them: the
 * leader sends it those that its tasks need. `../define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { Filter, List, Meta } from '../objects.js'
import { byFilter, byRef, bytes, labelChange, labels, ref } from '../schemas.js'

/** A value that only the tasks of services that reference it can read. The API never returns the value. */
export interface Secret extends Meta {
  /** The name by which specs refer to the secret. */
  readonly name: string
  /** Key-value labels, by which lists can be filtered. */
  readonly labels: Readonly<Record<string, string>>
  /** The note that was given at creation. */
  readonly note?: string
}

/** A new secret or config. */
export interface PayloadSpec {
  /** Unique among the cluster's secrets, or among its configs. */
  readonly name: string
  /** 1 byte to 500 KiB (a secret) or 1,000 KiB (a config); a text is taken as UTF-8. */
  readonly data: Uint8Array | string
  /** Key-value labels, by which lists can be filtered. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  /** Up to 8,192 characters that skein stores and never reads. They are not kept secret. */
  readonly note?: string | undefined
}

/** The name and data that `secrets.create` stores. */
export type SecretSpec = PayloadSpec
/** The name and data that `configs.create` stores. */
export type ConfigSpec = PayloadSpec

/** `cluster.secrets`: values that only tasks can read. */
export interface Secrets {
  /**
   * Stores a secret, encrypted. A service reads it by naming it in `task.secrets`.
   * @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_FORBIDDEN (a
   *   worker's key), and the common errors listed under `Call`
   * @example
   * await cluster.secrets.create({ name: 'db-password', data: 'a long password' })
   * const env = { POSTGRES_PASSWORD_FILE: '/run/secrets/db-password' }
   * await cluster.services.create({ name: 'db', task: { image: 'postgres:17', env, secrets: ['db-password'] } })
   */
  create(spec: SecretSpec, o?: Call): Promise<Secret>
  /** Looks up by name, id or unique id prefix of at least six characters. @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
  get(ref: string, o?: Call): Promise<Secret>
  /** Whether the secret has exactly this value. @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN (a worker's key) */
  matches(ref: string, data: Uint8Array | string, o?: Call): Promise<boolean>
  /** Lists the secrets, without their values. */
  list(filter?: Filter & Call, o?: Call): Promise<List<Secret>>
  /** Sets labels; null removes a label. The value is immutable, so a new value needs a new secret. */
  update(ref: string, change: { readonly labels: Readonly<Record<string, string | null>> }, o?: Call): Promise<Secret>
  /**
   * Deletes a secret permanently.
   * @throws ERR_SKEIN_PRECONDITION while services use it, naming them
   */
  remove(ref: string, o?: Call): Promise<void>
}

/** A non-secret value for the tasks of services that reference it. Operators can read it back. */
export interface Config extends Meta {
  /** The name by which specs refer to the config. */
  readonly name: string
  /** Key-value labels, by which lists can be filtered. */
  readonly labels: Readonly<Record<string, string>>
  /** The note that was given at creation. */
  readonly note?: string
  /** The size of the data. */
  readonly sizeBytes: number
}

/** What `configs.get` returns. Lists leave the data out. */
export interface ConfigWithData extends Config {
  /** The stored bytes. */
  readonly data: Uint8Array
}

/** `cluster.configs`: files for tasks, which operators can read back. */
export interface Configs {
  /**
   * Stores a config. A service reads it by naming it in `task.configs`.
   * @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_FORBIDDEN (a worker's key)
   */
  create(spec: ConfigSpec, o?: Call): Promise<Config>
  /**
   * Looks up by name, id or unique id prefix of at least six characters.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_FORBIDDEN
   */
  get(ref: string, o?: Call): Promise<ConfigWithData>
  /** Lists configs without their data. @throws ERR_SKEIN_FORBIDDEN */
  list(filter?: Filter & Call, o?: Call): Promise<List<Config>>
  /**
   * Sets labels; null removes a label. The data is immutable, so new data needs a new config.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN
   */
  update(ref: string, change: { readonly labels: Readonly<Record<string, string | null>> }, o?: Call): Promise<Config>
  /**
   * Deletes a config permanently.
   * @throws ERR_SKEIN_PRECONDITION while services use it, naming them; ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN
   */
  remove(ref: string, o?: Call): Promise<void>
}

const newPayload = v.strictObject({ name: v.string(), data: bytes, labels, note: v.optional(v.string()) })

/**
 * `ref` is a name, an id or an id prefix.
 * @internal
 */
export const payloadMethods = {
  'secrets.create': defineMethod({
    params: newPayload,
    result: returns<Secret>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'deployer',
    hidden: 'data',
  }),
  'secrets.get': defineMethod({
    params: byRef,
    result: returns<Secret>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Allows guessing a value, so it is only for roles that could give the secret to a task anyway. */
  'secrets.matches': defineMethod({
    params: v.strictObject({ ref, data: bytes }),
    result: returns<boolean>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
    hidden: 'data',
  }),
  'secrets.list': defineMethod({
    params: byFilter,
    result: returns<List<Secret>>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'deployer',
    isList: true,
  }),
  'secrets.update': defineMethod({
    params: labelChange,
    result: returns<Secret>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'secrets.remove': defineMethod({
    params: byRef,
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'configs.create': defineMethod({
    params: newPayload,
    result: returns<Config>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'deployer',
    hidden: 'data',
  }),
  'configs.get': defineMethod({
    params: byRef,
    result: returns<ConfigWithData>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'deployer',
  }),
  'configs.list': defineMethod({
    params: byFilter,
    result: returns<List<Config>>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'viewer',
    isList: true,
  }),
  'configs.update': defineMethod({
    params: labelChange,
    result: returns<Config>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'configs.remove': defineMethod({
    params: byRef,
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
}
