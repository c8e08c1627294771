/** The public types for images, registries and volumes. See docs/guides/images.md and docs/guides/volumes.md. */
import type { BuildSettings } from '../drivers/engine-store.js'
import type { ServiceSpec } from '../model/service.js'
import type { Call } from './call.js'
import type { List } from './objects.js'

export interface BuildSpec extends BuildSettings {
  /** A directory on the caller's machine, or the files themselves by their relative paths. Then no disk is read. */
  readonly context: string | Readonly<Record<string, string | Uint8Array>>
  /** The text of a Dockerfile, instead of a file. */
  readonly dockerfileInline?: string | undefined
}

export interface BuildOptions {
  readonly signal?: AbortSignal
  readonly onOutput?: (line: string) => void
}

export interface BuiltImage {
  /** The value for `task.image`. A pushed image includes its digest. */
  readonly image: string
  /** If false, only the building node has the image. */
  readonly isPushed: boolean
  /** The id of the node that built the image. */
  readonly node: string
  readonly nodeName: string
}

export interface Images {
  /**
   * Returns the spec as a deploy would store it now, with its tag resolved. Changes nothing.
   * `onWarning` is called if the registry did not deliver, and a digest that the cluster has stands in. It also names
   * an image's own VOLUME whose data would not follow the task.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_PRECONDITION (the service exists, and the new tag cannot be resolved)
   */
  pin(spec: ServiceSpec, o?: Call & { readonly onWarning?: (words: string) => void }): Promise<ServiceSpec>
  /**
   * Builds with the engine of the node that is asked, and pushes to the registry that `image` names.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_PRECONDITION (no engine, or the build or the push failed), ERR_SKEIN_ABORTED
   */
  build(spec: BuildSpec, o?: BuildOptions): Promise<BuiltImage>
}

export interface LoginSpec {
  /** Host and port. Default `docker.io`. */
  readonly registry?: string
  readonly username: string
  readonly password: string
}

/** A login, without its password. */
export interface Registry {
  readonly registry: string
  readonly username: string
  readonly updatedAt: Date
}

export interface Registries {
  /**
   * Stores a login for the whole cluster. If the leader cannot reach the registry, `unchecked` says why.
   * @throws ERR_SKEIN_PRECONDITION (the registry refuses the password), ERR_SKEIN_INVALID_SPEC
   */
  login(spec: LoginSpec, o?: Call): Promise<Registry & { readonly unchecked?: string }>
  /** @throws ERR_SKEIN_NOT_FOUND */
  logout(registry: string, o?: Call): Promise<void>
  list(o?: Call): Promise<List<Registry>>
}

/** Service account keys, which some registries take as passwords, have a few thousand characters. */
export const passwordCharsMax = 16_384
