/** Parses the query of a Docker API logs request, and encodes log lines in Docker's format. Pure. */
import type { LogLine } from '../../../protocol/contract/insight/logs.js'
import { badRequest } from '../errors.js'
import type { QueryParams } from '../query.js'
import { framed } from './frames.js'

export interface DockerLogQuery {
  readonly options: {
    readonly follow: boolean
    readonly streams: readonly ('stdout' | 'stderr')[]
    readonly tail?: number
    readonly since?: Date
  }
  readonly until: Date | undefined
  readonly hasTimestamps: boolean
  readonly hasDetails: boolean
}

/** @throws {DockerError} 400 */
export function logQueryOf(query: QueryParams): DockerLogQuery {
  const streams = (['stdout', 'stderr'] as const).filter((name) => query.flag(name))
  if (streams.length === 0) throw badRequest('Bad parameters: you must choose at least one stream')
  const [tail, since] = [query.text('tail'), query.time('since')]
  return {
    // Docker takes `all`, a negative number and any other text for all lines.
    options: {
      follow: query.flag('follow'),
      streams,
      ...(/^\d{1,9}$/.test(tail) && { tail: Number(tail) }),
      ...(since && { since }),
    },
    until: query.time('until'),
    hasTimestamps: query.flag('timestamps'),
    hasDetails: query.flag('details'),
  }
}

/** One frame for each line, because `docker service logs` reads the details at the start of every frame. */
export function lineBytes(
  line: LogLine,
  { hasTimestamps, hasDetails }: DockerLogQuery,
  details: string,
  isRaw: boolean,
): Uint8Array {
  const time = hasTimestamps ? `${line.at.toISOString().slice(0, -1)}000000Z ` : ''
  const [head, end] = [hasDetails ? `${time}${details} ` : time, line.continues ? '' : '\n']
  const data = line.bytes ? Buffer.concat([Buffer.from(head), line.bytes, Buffer.from(end)]) : Buffer.from(head + line.text + end)
  return framed(line.stream, data, isRaw)
}
