/** What the readers of a stack file share. */
import type { Contents } from './contents.js'
import type { LineBook } from './line-book.js'
import type { Findings } from './notes.js'
import type { Variables } from './variables.js'

/** The state shared while reading the files of one stack. */
export interface Reading {
  readonly variables: Variables
  readonly contents: Contents
  readonly lines: LineBook
  readonly findings: Findings
}
