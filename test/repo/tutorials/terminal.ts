import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { createInterface } from 'node:readline'

const endMark = 'end of the command, with '

/** A shell that keeps its directory, variables and jobs from one command to the next. */
export class Terminal {
  readonly #shell: ChildProcessWithoutNullStreams
  readonly #lines: AsyncIterator<string>

  constructor(shell: ChildProcessWithoutNullStreams) {
    this.#shell = shell
    this.#lines = createInterface({ input: shell.stdout })[Symbol.asyncIterator]()
  }

  /** The output has both streams, as a reader sees them. `$?` survives until the next command. */
  async type(command: string): Promise<{ readonly code: number; readonly output: string }> {
    this.#shell.stdin.write(`{ ${command}\n} </dev/null 2>&1; code=$?; echo "${endMark}$code"; (exit $code)\n`)
    let output = ''
    for (let line = await this.#lines.next(); !line.done; line = await this.#lines.next()) {
      const [text, code] = line.value.split(endMark)
      if (code !== undefined) return { code: Number(code), output: output + text }
      output += `${text}\n`
    }
    throw new Error(`the shell ended during: ${command}\n${output}`)
  }
}
