/** What the readers of a stack file share. */

import type { StackMode } from '../../../model/stacks/stack-mode.js'
import type { Diagnostics } from './diagnostics.js'
import type { Contents } from './source/contents.js'
import type { LineBook } from './source/line-book.js'
import type { Variables } from './source/variables.js'

/** The state shared while reading the files of one stack. */
export interface Reading {
  /** Whose rules apply where Compose and `docker stack deploy` disagree. */
  readonly dialect: StackMode
  readonly variables: Variables
  readonly contents: Contents
  readonly lines: LineBook
  readonly diagnostics: Diagnostics
}
