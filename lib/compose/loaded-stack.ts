/** What the loader makes of the files of a stack. */
import type { ServiceSpec } from '../model/service.js'
import type { StackBuild } from './build-settings.js'
import type { StackNetwork } from './networks.js'
import type { Note } from './note.js'

/** A config or secret that a deploy creates. */
export interface StackConfig {
  /** Its name in the cluster. */
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  /** Its content. */
  readonly data: Uint8Array
}

/** A stack file, read and checked: every spec in it would be accepted by a cluster. */
export interface Stack {
  /** The stack's name. */
  readonly name: string
  /** Absolute path of the first file; `-` for standard input. */
  readonly file: string
  /** One spec for each service, named `STACK_SERVICE`. */
  readonly services: readonly ServiceSpec[]
  /** The images to build before the services are written. */
  readonly builds: readonly StackBuild[]
  /** The secrets that the stack defines, without external ones. */
  readonly secrets: readonly StackConfig[]
  /** The configs that the stack defines, without external ones. */
  readonly configs: readonly StackConfig[]
  /** The non-external networks that the services use. A deploy creates missing ones before the services. */
  readonly networks: readonly StackNetwork[]
  /** The cluster names of services whose `profiles` are not active. A deploy leaves them unchanged. */
  readonly leftOut: readonly string[]
  /** Keys of the Compose specification this version does not carry out, in the file's order. */
  readonly notHonoured: readonly Note[]
  /** Valid but possibly surprising input, such as unset variables or limits that are not enforced. */
  readonly warnings: readonly Note[]
}

/** A stack without the data of its secrets and configs. */
export interface StackOutline extends Omit<Stack, 'secrets' | 'configs'> {
  readonly secrets: readonly Omit<StackConfig, 'data'>[]
  readonly configs: readonly Omit<StackConfig, 'data'>[]
}
