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
  readonly variables: Variables
  readonly contents: ReferencedFiles
  readonly lines: LineIndex
  readonly diagnostics: Diagnostics
}
