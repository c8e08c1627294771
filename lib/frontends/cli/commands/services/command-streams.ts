/** Connects this process's input, output and terminal to a command in a task. */
import type { JobStreams } from '../../../../protocol/contract/jobs.js'
import type { CliSession } from '../../session.js'
import type { TypedInput } from '../../typed-input.js'

export interface StreamChoice {
  readonly hasInput: boolean
  readonly hasTerminal: boolean
}

/** Stdin is opened only when the command starts, so that Ctrl-C works as usual until then. */
export async function withStreams<T>(
  { deps }: CliSession,
  { hasInput, hasTerminal }: StreamChoice,
  work: (streams: JobStreams) => Promise<T>,
): Promise<T> {
  let opened: TypedInput | undefined
  async function* input() {
    opened = deps.openInput?.(hasTerminal ? 'raw' : 'plain')
    yield* opened?.items ?? []
  }
  try {
    return await work({
      input: hasInput ? input() : undefined,
      terminal: hasTerminal ? { columns: deps.stdout.columns || 80, rows: deps.stdout.rows || 24 } : undefined,
      onOutput(stream, data) {
        deps[stream].write(data)
        return deps[stream].ready()
      },
    })
  } finally {
    opened?.close()
  }
}
