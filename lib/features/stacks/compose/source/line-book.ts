/**
 * The lines of several files in one sequence of numbers, as in Go's `token.FileSet`: a note carries one number, and the file is found
 * by it afterwards. The lines of the first file keep their numbers.
 */
export class LineBook {
  readonly #files: { readonly file: string; readonly dir: string; readonly linesBefore: number }[] = []
  #lines = 0

  /** Adds a file and returns the number of lines before it. */
  add(file: string, text: string, dir: string): number {
    const linesBefore = this.#lines
    this.#files.push({ file, dir, linesBefore })
    this.#lines += text.split('\n').length
    return linesBefore
  }

  /** The directory at which a relative path in this line starts. */
  dirOf(line: number): string {
    return this.#files.findLast((each) => line > each.linesBefore)?.dir ?? '/'
  }

  placeOf(line: number): { readonly file: string; readonly line: number } {
    const { file, linesBefore } = this.#files.findLast((each) => line > each.linesBefore) ?? { file: '', linesBefore: 0 }
    return { file, line: line - linesBefore }
  }
}
