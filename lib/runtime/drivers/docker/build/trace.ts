/** Turns BuildKit's progress into lines, as `docker build --progress plain` does. Pure. @see StatusResponse in its control.proto */

import { LineJoiner } from './output.js'
import { ProtobufMessage } from './protobuf.js'

const fields = {
  status: { vertexes: 1, logs: 3, warnings: 4 },
  vertex: { digest: 1, name: 3, cached: 4, started: 5, completed: 6 },
  log: { vertex: 1, text: 4 },
  warning: { text: 3 },
} as const

export class BuildTrace {
  /** The number of each step that was printed, by digest. */
  readonly #steps = new Map<string, number>()
  readonly #cached = new Set<string>()
  readonly #joiners = new Map<string, LineJoiner>()

  linesOf(status: Buffer): readonly string[] {
    const message = new ProtobufMessage(status)
    const completed = message
      .messages(fields.status.vertexes)
      .filter((vertex) => vertex.messages(fields.vertex.completed).length > 0)
    return [
      ...message.messages(fields.status.vertexes).flatMap((vertex) => this.#step(vertex)),
      ...message
        .messages(fields.status.logs)
        .flatMap((log) => this.#output(log.text(fields.log.vertex), log.text(fields.log.text))),
      ...completed.flatMap((vertex) => this.#output(vertex.text(fields.vertex.digest), '\n')),
      ...message.messages(fields.status.warnings).map((warning) => `warning: ${warning.text(fields.warning.text)}`),
    ]
  }

  /** The last lines of steps that never completed. */
  flush(): readonly string[] {
    return [...this.#joiners.keys()].flatMap((digest) => this.#output(digest, '\n'))
  }

  #output(digest: string, chunk: string): readonly string[] {
    const joiner = this.#joiners.get(digest) ?? new LineJoiner()
    this.#joiners.set(digest, joiner)
    return joiner.add(chunk).map((line) => `#${this.#steps.get(digest) ?? 0} ${line}`)
  }

  #step(vertex: ProtobufMessage): readonly string[] {
    const [digest, name] = [vertex.text(fields.vertex.digest), vertex.text(fields.vertex.name)]
    if (name.startsWith('[internal]') || vertex.messages(fields.vertex.started).length === 0) return []
    const lines: string[] = []
    if (!this.#steps.has(digest)) lines.push(`#${this.#steps.set(digest, this.#steps.size + 1).size} ${name}`)
    if (vertex.number(fields.vertex.cached) === 1 && !this.#cached.has(digest)) {
      this.#cached.add(digest)
      lines.push(`#${this.#steps.get(digest)} CACHED`)
    }
    return lines
  }
}
