/** A YAML file as a tree whose values know their lines. */

/** A YAML document as plain data with line numbers. Anchors and merge keys are already resolved. */
export type SourceNode = SourceMap | SourceList | SourceScalar

export interface SourceMap {
  readonly kind: 'map'
  readonly line: number
  readonly entries: readonly SourceEntry[]
  /**
   * Compose represents merged key-value pairs, such as `environment`, as a list, and removes overridden pairs only at the end of
   * a file. This mirrors that list.
   */
  readonly listed?: readonly SourceEntry[]
}

export interface SourceEntry {
  readonly key: string
  /** Line of the key. */
  readonly line: number
  readonly value: SourceNode
  /** Set by the tags `!reset` and `!override`. A merge then discards the value from earlier files. */
  readonly merge?: 'reset' | 'override'
}

export interface SourceList {
  readonly kind: 'list'
  readonly line: number
  readonly items: readonly SourceNode[]
  /** The items that `extends` has replaced in this file. */
  readonly replaced?: readonly SourceNode[]
}

export interface SourceScalar {
  readonly kind: 'scalar'
  readonly line: number
  readonly value: string | number | boolean | null
  /** The text itself; for numbers and booleans as written in the file: `1.10` stays `1.10`. */
  readonly text: string
  /** A warning that skein deliberately gets another value than Compose. It applies if the value is used. */
  readonly caveat?: string
  /** The `env_file` that this value came from. Set only if Swarm, which reads env files literally, would get a different value. */
  readonly parsedFrom?: string
  /** This item of a list repeats one that `extends` had replaced, so Compose skips it. */
  readonly isRepeated?: boolean
}
