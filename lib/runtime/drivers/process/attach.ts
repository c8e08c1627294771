/** Connects an attached caller to the stdin, stdout and stderr of a process task, as `docker attach` does for a container. */
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { UnitStreams } from '../driver.js'
import { groupKiller, guardInput } from '../input-guard.js'
import { readAhead } from '../read-ahead.js'
import { bytesOf } from './exec.js'
import type { TaskProcess } from './task-process.js'
import { resizerOf } from './terminal.js'

/** Resolves when all output has been passed on. */
export async function relayStreams(
  started: TaskProcess,
  group: number,
  { input, onOutput }: UnitStreams,
  isRunning: () => boolean,
): Promise<void> {
  const { stdin, terminal } = started
  const resize = terminal && resizerOf(terminal)
  // If the peer crashes, a helper kills the process group, so that the task cannot mistake truncated input for the whole.
  if (stdin !== null && input !== undefined && terminal === undefined) guardInput(stdin, groupKiller(group))
  // A terminal without input stays open, as in a container.
  if (stdin !== null && (input !== undefined || terminal === undefined)) pipeline(bytesOf(input, resize), stdin).catch(() => {}) // a command need not read its input
  // `readAhead` buffers the remaining output once the process exits, so that a slow caller does not lose it.
  const copy = async (stream: 'stdout' | 'stderr'): Promise<void> => {
    for await (const data of readAhead(chunksOf(started[stream]), async () => isRunning())) await onOutput?.(stream, data)
  }
  await Promise.all([copy('stdout'), copy('stderr')])
}

async function* chunksOf(source: Readable | null): AsyncGenerator<Uint8Array, void> {
  try {
    yield* source ?? []
  } catch (error) {
    // After the exit, the driver closes any pipe that a stray process still holds open.
    if ((error as NodeJS.ErrnoException).code !== 'ERR_STREAM_PREMATURE_CLOSE') throw error
  }
}
