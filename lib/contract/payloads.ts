/** The public types of secrets and configs. */

import type { Call } from './call.js'
import type { Filter, List, Meta } from './objects.js'

/** A value that only the tasks of services that reference it can read. The API never returns the value. */
export interface Secret extends Meta {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
}

/** A new secret or config. */
export interface PayloadSpec {
  readonly name: string
  /** 1 byte to 500 KiB (a secret) or 1,000 KiB (a config); a text is taken as UTF-8. */
  readonly data: Uint8Array | string
  readonly labels?: Readonly<Record<string, string>>
}

export type SecretSpec = PayloadSpec
export type ConfigSpec = PayloadSpec

export interface Secrets {
  /** @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_FORBIDDEN (a worker's key) */
  create(spec: SecretSpec, o?: Call): Promise<Secret>
  /** Looks up by name, id or unique id prefix of at least six characters. @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
  get(ref: string, o?: Call): Promise<Secret>
  /** Whether the secret has exactly this value. @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN (a worker's key) */
  matches(ref: string, data: Uint8Array | string, o?: Call): Promise<boolean>
  list(filter?: Filter, o?: Call): Promise<List<Secret>>
  /** Sets labels; null removes a label. The value is immutable, so a new value needs a new secret. */
  update(ref: string, change: { readonly labels: Readonly<Record<string, string | null>> }, o?: Call): Promise<Secret>
  /** @throws ERR_SKEIN_PRECONDITION while services use it, naming them */
  remove(ref: string, o?: Call): Promise<void>
}

/** A non-secret value for the tasks of services that reference it. Operators can read it back. */
export interface Config extends Meta {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly sizeBytes: number
}

export interface ConfigWithData extends Config {
  readonly data: Uint8Array
}

export interface Configs {
  /** @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_FORBIDDEN (a worker's key) */
  create(spec: ConfigSpec, o?: Call): Promise<Config>
  /**
   * Looks up by name, id or unique id prefix of at least six characters.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_FORBIDDEN
   */
  get(ref: string, o?: Call): Promise<ConfigWithData>
  /** Lists configs without their data. @throws ERR_SKEIN_FORBIDDEN */
  list(filter?: Filter, o?: Call): Promise<List<Config>>
  /**
   * Sets labels; null removes a label. The data is immutable, so new data needs a new config.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN
   */
  update(ref: string, change: { readonly labels: Readonly<Record<string, string | null>> }, o?: Call): Promise<Config>
  /** @throws ERR_SKEIN_PRECONDITION while services use it, naming them; ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN */
  remove(ref: string, o?: Call): Promise<void>
}
