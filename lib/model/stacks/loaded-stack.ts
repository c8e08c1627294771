/** The result of loading a stack's Compose files: service specs, builds, secrets, configs, networks and warnings. */

import type { ServiceSpec } from '../spec/service.js'
import type { EngineNetwork } from '../traffic/network.js'
import type { StackBuild } from './build-settings.js'
import type { Note } from './note.js'
import type { StackMode } from './stack-mode.js'

/** A config or secret that a deploy creates. */
export interface StackConfig {
  /** Its name in the cluster. */
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  /** Its content. */
  readonly data: Uint8Array
}

/** A path on the deploying machine that may be uploaded to the nodes. */
export interface StackPath {
  /** The service's name in the cluster. */
  readonly service: string
  /** The absolute path. On Windows, a mount's path has the form that the nodes use: `/mnt/c/shop` for `C:\shop`. */
  readonly path: string
  /** The path relative to the stack's directory. */
  readonly name: string
  /** The target of the mount. Absent for `x-skein-files`. */
  readonly target?: string
  /** The value of `x-skein-send`. */
  readonly send?: boolean
  /** Set in a stack that is given as text, whose paths are never read: the file, the files of the directory, or null for none. */
  readonly files?: Uint8Array | Readonly<Record<string, Uint8Array>> | null
}

/** A stack file, read and checked: every spec in it would be accepted by a cluster. */
export interface Stack {
  /** The stack's name. */
  readonly name: string
  /** Absolute path of the first file; `-` for standard input. */
  readonly file: string
  /** One spec for each service, named `STACK_SERVICE`. */
  readonly services: readonly ServiceSpec[]
  /** The file's `x-skein-mode`. The deploy applies it to `services`, because it depends on the cluster. */
  readonly mode?: StackMode
  /** What Compose mode needs to know about the file, beyond its specs. Absent without containers. */
  readonly written?: {
    /** The file has no `deploy` and no `x-skein-*` key. */
    readonly isPlain: boolean
    /** The services that run containers. */
    readonly containers: readonly {
      /** The service's name in the cluster. */
      readonly service: string
      /** Its name in the file. */
      readonly key: string
      /** Its `container_name`. */
      readonly containerName?: string
      /** The targets of its bind mounts in the short form, whose missing sources Compose creates. */
      readonly shortMounts: readonly string[]
    }[]
  }
  /** The images to build before the services are written. */
  readonly builds: readonly StackBuild[]
  /** The paths that a deploy may send. Until then, `services` mounts them from the node. */
  readonly paths?: readonly StackPath[]
  /** The stack's own files and those of its secrets. `x-skein-files` does not send them. */
  readonly withheld?: readonly string[]
  /** The cluster names of services whose routes come from Traefik's labels. */
  readonly routedByLabels?: readonly string[]
  /** The secrets that the stack defines, without external ones. */
  readonly secrets: readonly StackConfig[]
  /** The configs that the stack defines, without external ones. */
  readonly configs: readonly StackConfig[]
  /** The non-external networks that the services use. A deploy creates missing ones before the services. */
  readonly networks: readonly StackNetwork[]
  /** By name, the `x-skein-routed` of the external networks that have this key. A deploy checks it. */
  readonly externalRouting?: Readonly<Record<string, boolean>>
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

/** A network that the stack defines. A deploy creates it if it does not exist. */
export interface StackNetwork {
  /** Its name in the cluster. */
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  /** Its settings in each node's container engine. */
  readonly engine?: EngineNetwork
  /** Its `x-skein-routed`. Without that key, the deploy decides. */
  readonly routed?: boolean
}
