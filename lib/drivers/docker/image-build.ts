import { PassThrough } from 'node:stream'
import { deferred } from '../../base/deferred.js'
import { SkeinError } from '../../base/errors.js'
import { parseImage } from '../../model/image.js'
import type { BuildOutput, EngineCalls } from '../engine-store.js'
import type { Engine } from './engine.js'
import type { ImageLedger } from './image-ledger.js'
import { transferFailureWords } from './image-pull.js'
import { authHeader, type EngineEvent, eventsOf, failureOf, loginsHeader } from './image-requests.js'

type BuildOrder = EngineCalls['startBuild'][0]

/** A built image is kept this long for the deploy that follows the build. */
const undeployedMs = 3_600_000
/** Beyond this many lines the oldest are dropped, even if they were not read. */
const linesMax = 500
const lineCharsMax = 1_000
/** How long a reader waits for output. This is well below the deadline of its call. */
const readWaitMs = 3_000

/** One build with its push. The client uploads the context and reads the output in calls that are safe to repeat. */
class Build {
  readonly #context = new PassThrough()
  readonly #cancelled = new AbortController()
  readonly #lines: string[] = []
  #droppedLines = 0
  #receivedBytes = 0
  #changed = deferred()
  #end: BuildOutput['end']
  #done: Promise<void> = Promise.resolve()

  start(engine: Engine, ledger: ImageLedger, order: BuildOrder): void {
    this.#done = this.#run(engine, ledger, order)
  }

  async feed(offset: number, data: Uint8Array): Promise<boolean> {
    if (offset > this.#receivedBytes)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'a part of the build context was lost; build again', { what: 'build' })
    if (offset === this.#receivedBytes && this.#context.writable) {
      this.#receivedBytes += data.length
      if (data.length === 0) this.#context.end()
      else await Promise.race([new Promise((resolve) => this.#context.write(data, resolve)), this.#done])
    }
    return this.#end === undefined
  }

  async read(from: number): Promise<BuildOutput> {
    if (this.#end === undefined && from >= this.#droppedLines + this.#lines.length) {
      const timer = setTimeout(() => this.#wake(), readWaitMs)
      await this.#changed.promise
      clearTimeout(timer)
    }
    const lines = this.#lines.slice(Math.max(0, from - this.#droppedLines))
    return { lines, next: this.#droppedLines + this.#lines.length, ...(this.#end && { end: this.#end }) }
  }

  async cancel(): Promise<void> {
    if (this.#end === undefined) this.#cancelled.abort()
    await this.#done
  }

  /** Never rejects. */
  async #run(engine: Engine, ledger: ImageLedger, order: BuildOrder): Promise<void> {
    const bring = <T>(work: () => Promise<T>) =>
      ledger.bring(engine, order.settings.image, undeployedMs, this.#cancelled.signal, work)
    try {
      await bring(() => this.#build(engine, order))
      this.#end = order.push ? { digest: await bring(() => this.#push(engine, order)) } : {}
    } catch (error) {
      this.#end = { failure: failureOf(error).why }
    }
    this.#context.destroy()
    this.#wake()
  }

  async #build(engine: Engine, { settings, logins }: BuildOrder): Promise<void> {
    const { image, dockerfile, args = {}, labels = {}, target, network, platform, noCache, pull } = settings
    const texts = { buildargs: JSON.stringify(args), labels: JSON.stringify(labels) }
    const query = {
      t: image,
      dockerfile,
      target,
      platform,
      pull,
      networkmode: network,
      nocache: noCache,
      forcerm: true,
      ...texts,
    }
    const request = { query, headers: loginsHeader(logins), file: this.#context, signal: this.#cancelled.signal }
    for await (const event of eventsOf(engine, '/build', request)) this.#print(event)
  }

  async #push(engine: Engine, { settings, logins }: BuildOrder): Promise<string> {
    const { registry, repository, tag } = parseImage(settings.image)
    const request = { query: { tag }, headers: authHeader(registry, logins[registry]), signal: this.#cancelled.signal }
    let digest: string | undefined
    try {
      for await (const event of eventsOf(engine, `/images/${registry}/${repository}/push`, request)) {
        digest = /digest: (sha256:[0-9a-f]{64})/.exec(event.status ?? '')?.[1] ?? digest
        this.#print(event)
      }
    } catch (error) {
      throw new Error(`the push failed: ${transferFailureWords(error, registry, logins[registry])}`)
    }
    if (digest === undefined) throw new Error('the push ended without a digest')
    return digest
  }

  /** Leaves out the events of single layers, which only make sense as progress bars. */
  #print({ stream, status = '', id }: EngineEvent): void {
    const lines = (stream ?? (id === undefined ? status : '')).split('\n').filter((line) => line.trim() !== '')
    if (lines.length === 0) return
    for (const line of lines) this.#lines.push(line.trimEnd().slice(0, lineCharsMax))
    this.#droppedLines += this.#lines.splice(0, Math.max(0, this.#lines.length - linesMax)).length
    this.#wake()
  }

  #wake(): void {
    this.#changed.resolve()
    this.#changed = deferred()
  }
}

/** A build is cancelled when its client has not called for this long. */
const abandonedMs = 120_000
const buildsMax = 32

/** The builds of one node, by id. */
export class Builds {
  readonly #open = new Map<string, { readonly build: Build; readonly timer: NodeJS.Timeout }>()

  start(engine: Engine, ledger: ImageLedger, order: BuildOrder): null {
    if (this.#open.has(order.build)) return null
    if (this.#open.size >= buildsMax)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', `${buildsMax} builds are running already; try again later`, {
        what: 'build',
      })
    const build = new Build()
    this.#open.set(order.build, { build, timer: setTimeout(() => void this.end(order.build), abandonedMs) })
    build.start(engine, ledger, order)
    return null
  }

  /** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
  get(id: string): Build {
    const open = this.#open.get(id)
    if (open === undefined)
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', 'the build was cancelled, or its node restarted; build again', {
        kind: 'build',
        ref: id,
      })
    open.timer.refresh()
    return open.build
  }

  async end(id: string): Promise<null> {
    const open = this.#open.get(id)
    this.#open.delete(id)
    clearTimeout(open?.timer)
    await open?.build.cancel()
    return null
  }

  async close(): Promise<void> {
    await Promise.all([...this.#open.keys()].map((id) => this.end(id)))
  }
}
