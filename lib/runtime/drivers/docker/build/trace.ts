/** Turns BuildKit's progress into lines, as `docker build --progress plain` does. Pure. @see StatusResponse in its control.proto */
import { Message } from './protobuf.js'

const fields = {
  status: { vertexes: 1, logs: 3, warnings: 4 },
  vertex: { digest: 1, name: 3, cached: 4, started: 5 },
  log: { vertex: 1, text: 4 },
  warning: { text: 3 },
} as const

export class Trace {
  /** The number of each step that was printed, by digest. */
  readonly #steps = new Map<string, number>()
  readonly #cached = new Set<string>()

  linesOf(status: Buffer): readonly string[] {
    const message = new Message(status)
    return [
      ...message.messages(fields.status.vertexes).flatMap((vertex) => this.#step(vertex)),
      ...message.messages(fields.status.logs).flatMap((log) => {
        const lines = log.text(fields.log.text).split(/[\r\n]+/)
        return lines.filter(Boolean).map((line) => `#${this.#steps.get(log.text(fields.log.vertex)) ?? 0} ${line}`)
      }),
      ...message.messages(fields.status.warnings).map((warning) => `warning: ${warning.text(fields.warning.text)}`),
    ]
  }

  #step(vertex: Message): readonly string[] {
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
