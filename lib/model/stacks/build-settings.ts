/** What a stack file says about the build of an image. */

export interface BuildSettings {
  /** An absolute directory. */
  readonly context: string
  readonly dockerfile?: string
  readonly dockerfileInline?: string
  readonly args?: Readonly<Record<string, string>>
  readonly labels?: Readonly<Record<string, string>>
  readonly target?: string
  readonly network?: string
  readonly noCache?: boolean
  readonly pull?: boolean
}

/** An image that a deploy builds before it writes the service. */
export interface StackBuild extends BuildSettings {
  /** The service's name in the cluster. */
  readonly service: string
  /** The file names an image, which nodes can pull if it is not built. */
  readonly hasImage: boolean
  /** For a stack that is given as text: the whole context, by relative paths. `context` is then only a name for it. */
  readonly files?: Readonly<Record<string, Uint8Array>>
}
