/** Decodes the output streams of the engine. Source: Docker Engine API, ContainerAttach, "Stream format". */
import { isUtf8 } from 'node:buffer'
import type { UnitLogLine } from '../../../model/tasks/task-io.js'
import { LineSplitter } from '../line-splitter.js'

export interface OutputFrame {
  readonly stream: 'stdout' | 'stderr'
  readonly data: Buffer
}

/** Log lines with one time stamp. Each includes its newline, unless it is unfinished or is one piece of a long line. */
export interface StampedLines {
  readonly stream: OutputFrame['stream']
  readonly at: Date
  readonly lines: readonly Uint8Array[]
}

const headerBytes = 8
const newline = 0x0a

/** Splits the output of a process without a terminal. A header holds the stream in byte 0 and the length in bytes 4 to 7. */
export async function* outputFrames(chunks: AsyncIterable<Buffer>): AsyncGenerator<OutputFrame, void> {
  let rest: Buffer = Buffer.alloc(0)
  for await (const chunk of chunks) {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    while (rest.length >= headerBytes) {
      const end = headerBytes + rest.readUInt32BE(4)
      if (rest.length < end) break
      yield { stream: rest[0] === 1 ? 'stdout' : 'stderr', data: rest.subarray(headerBytes, end) }
      rest = rest.subarray(end)
    }
  }
}

/** The log of a container with a terminal has no headers. Yields one frame for each line, without the carriage return. */
export async function* terminalFrames(chunks: AsyncIterable<Buffer>): AsyncGenerator<OutputFrame, void> {
  const splitter = new LineSplitter()
  const frameOf = (line: Uint8Array): OutputFrame => {
    const hasReturn = line.at(-1) === newline && line.at(-2) === 0x0d
    return { stream: 'stdout', data: Buffer.concat(hasReturn ? [line.subarray(0, -2), Buffer.of(newline)] : [line]) }
  }
  for await (const chunk of chunks) yield* splitter.push(chunk).map(frameOf)
  yield* splitter.end().map(frameOf)
}

/** Takes the time stamp off each log frame. The engine cuts long lines anywhere, so they are joined and cut between characters. */
export async function* stampedLines(log: AsyncIterable<OutputFrame>): AsyncGenerator<StampedLines, void> {
  const splitters = { stdout: new LineSplitter(), stderr: new LineSplitter() }
  let at = new Date()
  for await (const { stream, data } of log) {
    const [stamp = ''] = /^\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[-+]\d\d:\d\d) /.exec(data.toString('latin1', 0, 40)) ?? []
    const ms = Date.parse(stamp.trimEnd())
    if (!Number.isNaN(ms)) at = new Date(ms)
    yield { stream, at, lines: splitters[stream].push(data.subarray(stamp.length)) }
  }
  for (const stream of ['stdout', 'stderr'] as const) yield { stream, at, lines: splitters[stream].end() }
}

export function logLinesOf({ stream, at, lines }: StampedLines): UnitLogLine[] {
  return lines.map((line) => {
    const isComplete = line.at(-1) === newline
    const bytes = Buffer.from(isComplete ? line.subarray(0, -1) : line)
    return {
      stream,
      at,
      text: bytes.toString(),
      ...(!isUtf8(bytes) && { bytes }),
      ...(!isComplete && { continues: true as const }),
    }
  })
}
