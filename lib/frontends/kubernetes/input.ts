/** The input and output types of `exportStack`, which converts a stack to Kubernetes manifests. */

import type { PayloadKind } from '../../model/data/payload.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { UnmappedSetting } from '../../runtime/drivers/kubernetes/field-mapping.js'
import type { StringMap } from '../../runtime/drivers/kubernetes/pod-types.js'

export interface ExportInput {
  readonly stack: string
  readonly services: readonly ServiceSpec[]
  /** The data of configs by name. A config that is missing here is external. */
  readonly configs: ReadonlyMap<string, Uint8Array>
  /** Where the user has the data of secrets and configs, by name. */
  readonly origins?: Readonly<Record<PayloadKind, ReadonlyMap<string, PayloadOrigin>>>
  /** True if a text or a file repeats the value of a secret. The export never gets the values themselves. */
  readonly holdsSecret?: (data: string | Uint8Array) => boolean
  /** The sources of bind mounts that belong to the stack's directory, by absolute path. */
  readonly paths?: ReadonlyMap<string, LocalPath>
  /** The entries of `expose`, by service. */
  readonly exposed?: ReadonlyMap<string, readonly string[]>
  readonly internalNetworks?: readonly string[]
  readonly builds?: readonly ImageBuild[]
  /** Where built images will be pushed, such as `ghcr.io/team`. */
  readonly registry?: string | undefined
}

export type PayloadOrigin = { readonly file: string } | { readonly variable: string }

export interface LocalPath {
  /** The path as the user would type it. */
  readonly displayPath: string
  /** The files at the path, if they exist and fit into a ConfigMap. */
  readonly files?: readonly LocalFile[] | undefined
}

export interface LocalFile {
  /** Relative to the mounted directory. Empty if the mount is this file itself. */
  readonly path: string
  readonly data: Uint8Array
  readonly isExecutable: boolean
}

export interface ImageBuild {
  readonly service: string
  readonly context: string
  readonly dockerfile?: string
  readonly dockerfileInline?: string
  readonly args?: StringMap
  readonly labels?: StringMap
  readonly target?: string
  readonly network?: string
  readonly noCache?: boolean
  readonly pull?: boolean
}

export interface ExportNote extends UnmappedSetting {
  /** The service's name in skein. */
  readonly service: string
}

export interface KubeObject {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: { readonly name: string; readonly labels: StringMap; readonly annotations?: StringMap | undefined }
  readonly [member: string]: unknown
}

export interface KubeManifest {
  readonly object: KubeObject
  /** Explains a choice to the reader of the YAML. */
  readonly comment?: string | undefined
}

export interface StackExport {
  readonly stack: string
  readonly manifests: readonly KubeManifest[]
  /** Shell commands to run before `kubectl apply`. They push images and create Secrets. */
  readonly commands: readonly string[]
  readonly notes: readonly ExportNote[]
}
