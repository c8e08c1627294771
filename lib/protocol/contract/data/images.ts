/**
 * The public types and RPC declarations of `cluster.images` and `cluster.registries`: pinning tags to digests, building images,
 * and storing registry credentials. See docs/guides/images.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import type { Credentials } from '../../../model/data/image.js'
import type { BuildOutput, BuildSettings } from '../../../model/data/image-build.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { List } from '../objects.js'
import { bytes, count, labels, shortText, spec } from '../schemas.js'
import type { PushOptions, StoredImage } from './stored-images.js'

/** The files and settings from which `images.build` makes an image. */
export interface BuildSpec extends BuildSettings {
  /** A directory on the caller's host, or the files themselves by their relative paths. Then no disk is read. */
  readonly context: string | Readonly<Record<string, string | Uint8Array>>
  /** The text of a Dockerfile, instead of a file. */
  readonly dockerfileInline?: string | undefined
}

/** Lets the caller of `images.build` read the output, follow the upload, or abort. */
export interface BuildOptions {
  /** Stops the build. */
  readonly signal?: AbortSignal | undefined
  /** Receives each line that the builder prints. */
  readonly onOutput?: ((line: string) => void) | undefined
  /** Called while the cluster takes in an image that goes to no outside registry. */
  readonly onProgress?: ((doneBytes: number, sizeBytes: number) => void) | undefined
}

/** The reference by which a spec can use a build's result, and where that image is. */
export interface BuiltImage {
  /** The value for `task.image`. A pushed image includes its digest. */
  readonly image: string
  /** Whether the image went to an outside registry. */
  readonly isPushed: boolean
  /** The digest under which the cluster stores the image. Without this and `isPushed`, only the building node has it. */
  readonly stored?: string
  /** The id of the node that built the image. */
  readonly node: string
  /** The name of the node that built the image. */
  readonly nodeName: string
}

/** `cluster.images`: resolves tags, builds images, and manages those that the cluster stores. */
export interface Images {
  /**
   * Returns the spec as a deploy would store it now, with its tag resolved. Changes nothing.
   * `onWarning` is called if the registry did not deliver, and a digest that the cluster has stands in. It also names
   * an image's own VOLUME whose data would not follow the task.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_PRECONDITION (the service exists, and the new tag cannot be resolved)
   */
  pin(spec: ServiceSpec, o?: Call): Promise<ServiceSpec>
  /**
   * Builds with the engine of the node that is asked, and pushes to the registry that `image` names, or else to the built-in one.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_PRECONDITION (no engine, or the build or the push failed), ERR_SKEIN_ABORTED
   */
  build(spec: BuildSpec, o?: BuildOptions): Promise<BuiltImage>
  /**
   * Sends an image of this host's Docker engine to the built-in registry. Only missing layers are uploaded.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (the wrong platform, or no engine),
   *   ERR_SKEIN_STORAGE (a full disk), ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_ABORTED
   */
  push(image: string, o?: PushOptions): Promise<StoredImage & { readonly sentBytes: number }>
  /** Lists the names in the built-in registry. */
  list(o?: Call): Promise<List<StoredImage>>
  /**
   * Removes a name from the built-in registry. The layers stay while a version of a service needs them.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (a service runs the image, and `force` is not set)
   */
  remove(image: string, o?: Call & { readonly force?: boolean | undefined }): Promise<void>
}

/** The credentials that `registries.login` stores for one registry. */
export interface LoginSpec {
  /** Host and port. Default `docker.io`. */
  readonly registry?: string | undefined
  /** The account at the registry. */
  readonly username: string
  /** The account's password or access token. It is stored encrypted. */
  readonly password: string
}

/** Stored registry credentials, without the password. */
export interface Registry {
  /** The namespace of the credentials. Absent in `default`. */
  readonly namespace?: string
  /** The registry's host. */
  readonly registry: string
  /** The account at the registry. */
  readonly username: string
  /** When the credentials were last stored. */
  readonly updatedAt: Date
}

/** `cluster.registries`: the credentials with which nodes pull private images. */
export interface Registries {
  /**
   * Stores credentials for the tasks and builds of this namespace. If the leader cannot reach the registry, `unchecked` says why.
   * The first login with a token that expires within hours, such as Amazon ECR's, has a `warning`.
   * @throws ERR_SKEIN_PRECONDITION (the registry refuses the password), ERR_SKEIN_INVALID_SPEC
   */
  login(spec: LoginSpec, o?: Call): Promise<Registry & { readonly unchecked?: string; readonly warning?: string }>
  /**
   * Deletes the credentials for a registry's host.
   * @throws ERR_SKEIN_NOT_FOUND
   */
  logout(registry: string, o?: Call): Promise<void>
  /** Lists the stored credentials, without their passwords. */
  list(o?: Call): Promise<List<Registry>>
}

/** Service account keys, which some registries take as passwords, have a few thousand characters. */
export const passwordCharsMax = 16_384

const ofBuild = { node: shortText, build: shortText }
const buildSettings = v.strictObject({
  image: shortText,
  dockerfile: shortText,
  args: v.optional(labels),
  labels: v.optional(labels),
  target: v.optional(shortText),
  network: v.optional(shortText),
  platform: v.optional(shortText),
  noCache: v.optional(v.boolean()),
  pull: v.optional(v.boolean()),
})
const passwordMessage = `expected a text of at most ${passwordCharsMax} characters`
const password = v.pipe(v.string(passwordMessage), v.maxLength(passwordCharsMax, passwordMessage))

/** @internal */
export const imageMethods = {
  /** `explain` asks for the `warnings`. */
  'images.pin': defineMethod({
    /**
     * With `held`, the tag is resolved only from images that the nodes' engines already have, and stays unpinned if there is
     * none.
     */
    params: v.strictObject({ spec, explain: v.exactOptional(v.literal(true)), held: v.exactOptional(v.literal(true)) }),
    result: returns<ServiceSpec & { readonly warnings?: readonly string[] }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Called by the node `ref` before a pull. The leader checks that the node has a task that needs the image, in the namespace `tenant`. */
  'images.credentials': defineMethod({
    params: v.strictObject({ ref: shortText, image: shortText, tenant: v.exactOptional(shortText) }),
    result: returns<Credentials | null>(),
    effect: 'read',
    access: 'agents',
    keyRole: 'none',
  }),
  /** The node `ref` reports the progress of a pull as text (`words`), for the namespace `tenant`. */
  'images.progress': defineMethod({
    params: v.strictObject({ ref: shortText, image: shortText, words: shortText, tenant: v.exactOptional(shortText) }),
    target: ['ref'],
    access: 'agents',
    keyRole: 'none',
  }),
  /**
   * Starts a build, and returns its node and id. `node` is the preferred builder. `registries` are those of the base images.
   * `store` keeps the image for the built-in registry.
   */
  'builds.start': defineMethod({
    params: v.strictObject({
      node: shortText,
      registries: v.array(shortText),
      settings: buildSettings,
      store: v.exactOptional(v.literal(true)),
    }),
    result: returns<Pick<BuiltImage, 'node' | 'nodeName'> & { readonly build: string }>(),
    target: [],
    access: 'operators',
    keyRole: 'deployer',
    audit: 'always',
  }),
  /** Uploads the next chunk of the build context. Empty data ends the upload. Returns false if the build is no longer running. */
  'builds.feed': defineMethod({
    params: v.strictObject({ ...ofBuild, offset: count, data: bytes }),
    result: returns<boolean>(),
    target: ['build'],
    access: 'operators',
    keyRole: 'deployer',
    audit: 'refusals',
  }),
  /** Reads the build's output from line `from`, and its result once it has ended. */
  'builds.read': defineMethod({
    params: v.strictObject({ ...ofBuild, from: count }),
    result: returns<BuildOutput>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Makes the node drop the build, whether or not it has finished. */
  'builds.end': defineMethod({
    params: v.strictObject(ofBuild),
    target: ['build'],
    access: 'operators',
    keyRole: 'deployer',
    audit: 'refusals',
  }),
  'registries.login': defineMethod({
    params: v.strictObject({ registry: shortText, username: shortText, password }),
    result: returns<Registry & { readonly unchecked?: string; readonly warning?: string }>(),
    target: ['registry'],
    access: 'operators',
    keyRole: 'admin',
    hidden: 'password',
  }),
  'registries.logout': defineMethod({
    params: v.strictObject({ registry: shortText }),
    target: ['registry'],
    access: 'operators',
    keyRole: 'admin',
  }),
  'registries.list': defineMethod({
    result: returns<List<Registry>>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'admin',
    isList: true,
  }),
}
