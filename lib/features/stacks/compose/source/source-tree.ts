/** A YAML file as a tree whose values know their lines. */

/** A YAML document as plain data with line numbers. Anchors and merge keys are already resolved. */
export type SourceNode = SourceMap | SourceList | SourceScalar

export interface SourceMap {
  readonly kind: 'map'
  readonly line: number
  readonly entries: readonly SourceEntry[]
  /** Once Compose has merged pairs, it holds them as this list. It removes the replaced ones only at the end of a file. */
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
  /** The `env_file` that gave this value, if Swarm's literal reading of it gives another. */
  readonly parsedFrom?: string
  /** This item of a list repeats one that `extends` had replaced, so Compose skips it. */
  readonly isRepeated?: boolean
}
