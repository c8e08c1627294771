/** The public types for images, registries and volumes. See docs/images.md and docs/volumes.md. */
import type { BuildSettings, HostProblem } from '../drivers/engine-store.js'
import type { ServiceSpec } from '../model/service.js'
import type { Call, List } from './types.js'

export interface BuildSpec extends BuildSettings {
  /** A directory on the caller's machine. */
  readonly context: string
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

/** What keeps containers from working on one node. */
export interface HostReport {
  readonly node: string
  readonly nodeName: string
  /** Empty if all is well. */
  readonly problems: readonly HostProblem[]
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

export interface Volume {
  /** A volume's name, or `PATH@SERVICE.SLOT` for a directory that skein creates. */
  readonly name: string
  /** The id of the node to which the volume is bound. Undefined for network storage and for volumes of global services. */
  readonly node: string | undefined
  readonly nodeName: string | undefined
  /** The names of the services that mount the volume. */
  readonly services: readonly string[]
  /** The volume in each engine that answered and has it. */
  readonly copies: readonly VolumeCopy[]
}

export interface VolumeCopy {
  readonly node: string
  readonly nodeName: string
  readonly driver: string
  readonly mountpoint: string
  readonly labels: Readonly<Record<string, string>>
}

export interface Volumes {
  list(o?: Call): Promise<List<Volume>>
  /** @throws ERR_SKEIN_NOT_FOUND */
  get(name: string, o?: Call): Promise<Volume>
  /**
   * Binds a volume to the node whose copy is the right one. With `empty`, the node may lack it, and its tasks start without data.
   * No data is copied or deleted.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (the node lacks the volume, or a task runs with it elsewhere)
   */
  bind(name: string, node: string, o?: Call & { readonly empty?: boolean }): Promise<Volume>
  /**
   * Chooses one node for the volumes that these services mount together. Call it before creating the services one by one.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_PRECONDITION (several engines have one of the volumes)
   */
  reserve(specs: readonly ServiceSpec[], o?: Call): Promise<void>
  /**
   * Deletes a volume with its data. A directory is only forgotten. With `force`, a volume whose node is down or gone is forgotten, even if a service mounts it.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (in use, or its node does not answer)
   */
  remove(name: string, o?: Call & { readonly force?: boolean }): Promise<void>
}
