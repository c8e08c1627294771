import type { Variables } from './variables.js'

interface IndexedFile {
  readonly file: string
  readonly dir: string
  readonly variables: Variables
  readonly linesBefore: number
}

/**
 * Numbers the lines of all files of a stack in one sequence, like Go's `token.FileSet`. A parsed value, error or warning then
 * needs only one number, from which its file can be looked up even after the files are merged. The lines of the first file keep
 * their numbers.
 */
export class LineIndex {
  readonly #files: IndexedFile[] = []
  #lines = 0

  /** Adds a file and returns the number of lines before it. */
  add(file: string, text: string, dir: string, variables: Variables): number {
    const linesBefore = this.#lines
    this.#files.push({ file, dir, variables, linesBefore })
    this.#lines += text.split('\n').length
    return linesBefore
  }

  /** The directory at which a relative path in this line starts. */
  dirOf(line: number): string {
    return this.#fileOf(line)?.dir ?? '/'
  }

  /** The variables in scope on this line. An included file has its own. */
  variablesOf(line: number): Variables | undefined {
    return this.#fileOf(line)?.variables
  }

  placeOf(line: number): { readonly file: string; readonly line: number } {
    const { file, linesBefore } = this.#fileOf(line) ?? { file: '', linesBefore: 0 }
    return { file, line: line - linesBefore }
  }

  #fileOf(line: number): IndexedFile | undefined {
    return this.#files.findLast((each) => line > each.linesBefore)
  }
}
