/** What the readers of a stack file share. */

import type { StackMode } from '../../../model/stacks/stack-mode.js'
import type { Diagnostics } from './diagnostics.js'
import type { LineIndex } from './source/line-index.js'
import type { ReferencedFiles } from './source/referenced-files.js'
import type { Variables } from './source/variables.js'

/** The state shared while reading the files of one stack. */
export interface ParseContext {
  /** Whose rules apply where Compose and `docker stack deploy` disagree. */
  readonly dialect: StackMode
  /** The values for `${NAME}`. */
  readonly variables: Variables
  /**
   * The files that the stack refers to, such as env files. One that is not loaded yet is noted, and parsing is repeated with it.
   */
  readonly contents: ReferencedFiles
  /** Maps a line number, which is unique across the stack's files, to its file and directory. */
  readonly lines: LineIndex
  /** Collects errors and warnings. */
  readonly diagnostics: Diagnostics
}
