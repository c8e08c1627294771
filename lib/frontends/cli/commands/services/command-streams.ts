/** Connects this process's input, output and terminal to a command in a task. */
import type { JobStreams } from '../../../../protocol/contract/jobs.js'
import type { Session } from '../../session.js'
import type { TypedInput } from '../../typed-input.js'

export interface StreamChoice {
  readonly hasInput: boolean
  readonly hasTerminal: boolean
}

/** Stdin is opened only when the command starts, so that Ctrl-C works as usual until then. */
export async function withStreams<T>(
  { world }: Session,
  { hasInput, hasTerminal }: StreamChoice,
  work: (streams: JobStreams) => Promise<T>,
): Promise<T> {
  let opened: TypedInput | undefined
  async function* input() {
    opened = world.openInput?.(hasTerminal ? 'raw' : 'plain')
    yield* opened?.items ?? []
  }
  try {
    return await work({
      input: hasInput ? input() : undefined,
      terminal: hasTerminal ? { columns: world.stdout.columns || 80, rows: world.stdout.rows || 24 } : undefined,
      onOutput(stream, data) {
        world[stream].write(data)
        return world[stream].ready()
      },
    })
  } finally {
    opened?.close()
  }
}
