/**
 * A simulated container engine with its images and volumes. It outlives its host's peer, and the checkers inspect it to see what
 * really runs.
 */
import type { ContainerRecord } from '../../../../lib/runtime/drivers/docker/reuse/records.js'
import type { HostName } from '../steps.js'
import type { Program } from './programs.js'
import type { Site } from './site.js'

/** A volume or a bind-mounted directory. One that is recreated under the same name is a new object. */
export interface Data {
  readonly id: number
  /** The cluster whose task created the volume. */
  readonly cluster: string | undefined
  isEmpty: boolean
  /** Stands for the content. A container changes it when it starts and when it ends, and a copy has the same. */
  content: number
  /** The content that a container last left here. A restore changes only `content`. */
  written?: number
  /** Only data with a size is reported as measured. */
  sizeBytes?: number
  /** Set for an image's own VOLUME, and for an anonymous volume that the leader has named. */
  readonly labels?: Readonly<Record<string, string>>
}

export interface Container {
  readonly task: string
  readonly node: string
  readonly service: string
  readonly slot: number
  readonly program: Program
  /** The volume's name, or the path. */
  readonly source: string | undefined
  state: 'created' | 'starting' | 'healthy' | 'stopping' | 'exited'
  /** The name of its writable layer, set when it starts. A reused container keeps the layer of its first task. */
  layer?: string
  /** The command `ready` fails in it. */
  isUnready?: boolean
  /** The container serves, but its engine starts no command in it. */
  isUnreached?: boolean
  /** Resolves when a visitor's open stream closes. The container drains until then. */
  stream?: Promise<void>
  endedWithEngine: boolean
  readonly exit: PromiseWithResolvers<number>
}

export function isRunning({ state }: Container): boolean {
  return state !== 'created' && state !== 'exited'
}

export class Engine {
  readonly host: HostName
  readonly containers = new Set<Container>()
  readonly images = new Set<string>()
  readonly data = new Map<string, Data>()
  readonly #sim: Site
  readonly #observers = new Set<() => void>()
  /** The node's records of the containers that are kept for reuse after their tasks end. They survive a restart of the peer. */
  retained: readonly ContainerRecord[] = []
  isUp = true
  /** The containers run on, but the engine answers no ping, starts no command in them and reports no exit. */
  isFrozen = false
  /** How many times `halt` has been called. */
  halts = 0

  constructor(sim: Site, host: HostName) {
    this.#sim = sim
    this.host = host
  }

  observe(changed: () => void): () => void {
    this.#observers.add(changed)
    return () => void this.#observers.delete(changed)
  }

  create(
    info: Pick<Container, 'task' | 'node' | 'service' | 'slot' | 'program' | 'source'>,
    cluster: string | undefined,
    labels?: Data['labels'],
  ): Container {
    const { source } = info
    if (source !== undefined && !this.data.has(source)) {
      this.data.set(source, {
        id: this.#sim.serial(),
        cluster,
        isEmpty: true,
        content: this.#sim.serial(),
        ...(labels && { labels }),
      })
      this.#sim.record(`${this.host}: ${source} is created`)
    }
    const container: Container = { ...info, state: 'created', endedWithEngine: false, exit: Promise.withResolvers<number>() }
    this.containers.add(container)
    return container
  }

  start(container: Container): void {
    const { time, checker } = this.#sim
    const data = this.data.get(container.source ?? '')
    if (data !== undefined) checker.mounted(this, container, data)
    this.#write(container)
    this.#enter(container, 'starting', 'starts')
    const { afterMs, outcome, work } = this.#sim.behaviourOf(container.program, this.host)
    time.clock.after(afterMs, () => {
      if (container.state !== 'starting' || outcome === 'hangs') return
      if (outcome === 'serves') return this.#enter(container, 'healthy', 'is healthy')
      this.#exit(container, outcome === 'completes' && work?.() ? 0 : 1)
    })
  }

  stop(container: Container): void {
    if (container.state === 'stopping' || !isRunning(container)) return
    const code = container.state === 'healthy' ? 0 : 143
    this.#enter(container, 'stopping', undefined)
    this.#sim.time.clock.after(this.#sim.takesMs(20, 800), () => this.#exit(container, code))
  }

  crash(container: Container): void {
    this.#exit(container, 1)
  }

  /** Returns false if a container holds the volume. */
  removeVolume(name: string): boolean {
    if ([...this.containers].some(({ source }) => source === name)) return false
    if (this.data.delete(name)) this.#sim.record(`${this.host}: ${name} is removed`)
    return true
  }

  /** Ends every container at once. */
  halt(): void {
    this.isUp = false
    this.halts++
    for (const container of [...this.containers].filter(isRunning)) {
      container.endedWithEngine = true
      this.#exit(container, 255)
    }
    this.changed()
  }

  resume(): void {
    this.isUp = true
    this.changed()
  }

  /** Returns the function that ends the freeze. */
  freeze(): () => void {
    const set = (isFrozen: boolean): void => {
      this.isFrozen = isFrozen
      this.#sim.checker.check()
    }
    set(true)
    return () => set(false)
  }

  changed(): void {
    for (const changed of [...this.#observers]) changed()
  }

  /** Simulates a write: the volume gets a new content number, and keeps the file names that a test has put in it. */
  #write({ source = '' }: Container): void {
    const data = this.data.get(source)
    if (data === undefined) return
    const content = this.#sim.serial()
    const files = this.#sim.files.get(data.content)
    if (files !== undefined) this.#sim.files.set(content, files)
    Object.assign(data, { isEmpty: false, content, written: content })
  }

  #exit(container: Container, code: number): void {
    if (container.state === 'exited') return
    this.#write(container)
    this.#enter(container, 'exited', `exits with ${code}`)
    container.exit.resolve(code)
  }

  #enter(container: Container, state: Container['state'], message: string | undefined): void {
    container.state = state
    if (state === 'healthy') this.#sim.healed.push(container)
    const { name, version } = container.program
    if (message !== undefined) this.#sim.record(`${this.host}: ${name}.${container.slot} (${version}) ${message}`)
    this.#sim.checker.check()
  }
}
