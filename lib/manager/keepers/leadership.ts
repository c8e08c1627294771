import { messageOf } from '../../base/errors.js'

/** Work that runs only on the leader. A duty starts when leadership is gained and stops when it is lost. */
export interface Duty {
  readonly name: string
  start(): void
  stop(): Promise<void>
}

/**
 * Starts the duties in order on gaining leadership, and stops them in reverse on losing it. One term's duties all stop before
 * the next term's duties start, however quickly leadership changes.
 */
export class Leadership {
  readonly #make: (term: number) => readonly Duty[]
  readonly #onError: (error: unknown) => void
  readonly #begun: (term: number) => void
  #duties: readonly Duty[] = []
  #wanted: number | undefined
  #current: number | undefined
  #isStopped = false
  #work: Promise<void> = Promise.resolve()

  /** @param begun called once a term's duties have started */
  constructor(
    make: (term: number) => readonly Duty[],
    onError: (error: unknown) => void,
    begun: (term: number) => void = () => undefined,
  ) {
    this.#make = make
    this.#onError = onError
    this.#begun = begun
  }

  /** Term whose duties run now. */
  get term(): number | undefined {
    return this.#current === this.#wanted ? this.#current : undefined
  }

  gained(term: number): void {
    if (!this.#isStopped) this.#want(term)
  }

  lost(): void {
    this.#want(undefined)
  }

  /** Resolves when no duty runs. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#want(undefined)
    await this.#work
  }

  #want(term: number | undefined): void {
    if (this.#wanted === term) return
    this.#wanted = term
    this.#work = this.#work.then(() => this.#settle())
  }

  async #settle(): Promise<void> {
    if (this.#current === this.#wanted) return
    for (const duty of [...this.#duties].reverse()) {
      try {
        await duty.stop()
      } catch (error) {
        this.#onError(new Error(`duty ${duty.name} did not stop cleanly: ${messageOf(error)}`, { cause: error }))
      }
    }
    this.#duties = []
    this.#current = undefined
    const term = this.#wanted
    if (term === undefined) return
    const duties = this.#make(term)
    this.#duties = duties
    this.#current = term
    for (const duty of duties) duty.start()
    if (this.#wanted === term) this.#begun(term)
  }
}
