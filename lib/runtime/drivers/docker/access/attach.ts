/** Connects a caller to the first process of a container. Source: Docker Engine API, ContainerAttach. */
import type Dockerode from 'dockerode'
import type { TerminalSize } from '../../../../model/tasks/task-io.js'
import type { UnitStreams } from '../../driver.js'
import { guardInput } from '../../input-guard.js'
import type { Engine } from '../engine.js'
import { copyOutput, detachKeys, feedInput, ignoreWriteErrors } from '../exec.js'
import { containerKiller } from '../kill-exec.js'

export interface AttachedStreams {
  /** Passes input and output until the output ends. Call it once the container has started. */
  relay(): Promise<void>
  /** For a container that did not start. */
  close(): void
}

/** Call it before the start, because the engine keeps no output for a later connection. */
export async function attachTo(
  engine: Engine,
  container: string,
  terminal: TerminalSize | undefined,
  { input, onOutput }: UnitStreams,
): Promise<AttachedStreams> {
  const path = `/containers/${container}`
  const query = { stream: true, stdin: true, stdout: true, stderr: true, detachKeys: terminal && detachKeys }
  const socket = await engine.hijack(`${path}/attach`, { query })
  socket.on('error', () => {}) // `copyOutput` sees the error
  ignoreWriteErrors(socket)
  // If the peer crashes before piped input is complete, the container is killed, so that it cannot mistake a part for the whole.
  if (input !== undefined && terminal === undefined) guardInput(socket, containerKiller(engine, container))
  // Resizing fails once the container has ended, and then it no longer matters.
  const resize = ({ rows, columns }: TerminalSize): Promise<unknown> =>
    engine.call('POST', `${path}/resize`, { query: { h: rows, w: columns } }).catch(() => {})
  const isRunning = async (signal: AbortSignal): Promise<boolean> =>
    (await engine.read<Dockerode.ContainerInspectInfo>(`${path}/json`, { signal })).State.Running
  const send = async (): Promise<void> => {
    // Engines before API 1.42 ignore ConsoleSize.
    if (terminal !== undefined) await resize(terminal)
    if (input !== undefined) await feedInput(socket, input, resize, terminal)
    else if (terminal === undefined) socket.end()
  }
  return {
    async relay() {
      send().catch((error: Error) => socket.destroy(error))
      await copyOutput(socket, { terminal, onOutput }, isRunning).finally(() => socket.destroy())
    },
    close: () => socket.destroy(),
  }
}
