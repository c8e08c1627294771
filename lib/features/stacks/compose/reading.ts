/** What the readers of a stack file share. */

import type { Findings } from './notes.js'
import type { Contents } from './source/contents.js'
import type { LineBook } from './source/line-book.js'
import type { Variables } from './source/variables.js'

/** The state shared while reading the files of one stack. */
export interface Reading {
  readonly variables: Variables
  readonly contents: Contents
  readonly lines: LineBook
  readonly findings: Findings
}
