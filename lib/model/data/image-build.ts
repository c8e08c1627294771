/** What a node needs to build an image, and what it reports. */

/** The settings of a build, as `docker build` has them. */
export interface BuildSettings {
  /** The name and tag of the result. */
  readonly image: string
  /** The Dockerfile's path, relative to the context. Default `Dockerfile`. */
  readonly dockerfile?: string | undefined
  /** Values for the Dockerfile's `ARG` lines. */
  readonly args?: Readonly<Record<string, string>> | undefined
  /** Labels for the image. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  /** The stage to build. Default: the last stage. */
  readonly target?: string | undefined
  /** The network of `RUN` commands, such as `host` or `none`. */
  readonly network?: string | undefined
  /** Such as `linux/arm64`. Default: that of the building node. */
  readonly platform?: string | undefined
  /** Runs every step again instead of using cached layers. */
  readonly noCache?: boolean | undefined
  /** Pull the base images even if the engine has them. */
  readonly pull?: boolean | undefined
}

/** The next part of an image build's output. */
export interface BuildOutput {
  /** The lines that the builder has printed since the requested position. */
  readonly lines: readonly string[]
  /** The position from which to read on. */
  readonly next: number
  /** Set once the build has ended. A pushed image has a digest. */
  readonly end?: { readonly digest?: string; readonly failure?: string; readonly saved?: SavedBuild }
}

/** A built image that is still on the build node, waiting to be uploaded to the cluster's blob store. */
export interface SavedBuild {
  /** The digest of the image's configuration. */
  readonly digest: string
  /** The digest and size of each blob that makes up the image. */
  readonly blobs: readonly { readonly digest: string; readonly sizeBytes: number }[]
}
