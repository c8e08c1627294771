/**
 * Prevents a slow reader from losing the end of a command's output. Two seconds after an exit, the Docker engine and the process
 * driver close the command's pipes, discarding whatever is still in them. So the rest is read into memory as soon as the command
 * may have exited.
 */
import { setTimeout as sleep } from 'node:timers/promises'

const usualBytesMax = 256 * 1024
/** More than the pipes and the engine hold of a command that has exited. */
const restBytes = 4 * 1024 ** 2
/** Bounds the memory if a busy engine makes a running command look exited again and again. */
const bufferedBytesMax = 16 * 1024 ** 2
/** A check, and the wait for its response, must both fit into the two seconds. */
const checkMs = 400

/** @param isRunning Asked only while the reader lags. An error or a late response counts as false: an engine blocks during an exit. */
export async function* readAhead<Chunk extends Uint8Array>(
  source: AsyncIterable<Chunk>,
  isRunning: (signal: AbortSignal) => Promise<boolean>,
): AsyncGenerator<Chunk, void> {
  const buffered: Chunk[] = []
  let [bufferedBytes, limit, isOver] = [0, usualBytesMax, false]
  let changed = Promise.withResolvers<void>()
  const wake = (): void => {
    changed.resolve()
    changed = Promise.withResolvers<void>()
  }
  const fill = async (): Promise<void> => {
    for await (const chunk of source) {
      buffered.push(chunk)
      bufferedBytes += chunk.length
      wake()
      while (bufferedBytes >= limit && !isOver) await changed.promise
      if (isOver) return
    }
  }
  const check = async (): Promise<void> => {
    for (; !isOver; await sleep(checkMs, undefined, { ref: false })) {
      if (bufferedBytes < usualBytesMax / 2) continue
      const runs = await isRunning(AbortSignal.timeout(checkMs)).catch(() => false)
      limit = runs ? usualBytesMax : Math.min(bufferedBytes + restBytes, bufferedBytesMax)
      wake()
    }
  }
  const end = (): void => {
    isOver = true
    wake()
  }
  const filled = fill()
  filled.then(end, end)
  void check()
  try {
    while (buffered.length > 0 || !isOver) {
      const chunk = buffered.shift()
      if (chunk === undefined) await changed.promise
      else {
        bufferedBytes -= chunk.length
        wake()
        yield chunk
      }
    }
    await filled
  } finally {
    end()
  }
}
