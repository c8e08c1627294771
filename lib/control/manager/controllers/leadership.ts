import { messageOf } from '../../../base/errors.js'
import type { ControllerHealth } from './health.js'

/** Work that runs only on the leader. A controller starts when leadership is gained and stops when it is lost. */
export interface Controller {
  readonly name: string
  readonly health?: ControllerHealth
  start(): void
  stop(): Promise<void>
}

/**
 * Starts the controllers in order on gaining leadership, and stops them in reverse on losing it. One term's controllers all stop before
 * the next term's controllers start, however quickly leadership changes.
 */
export class LeadershipRunner {
  readonly #make: (term: number) => readonly Controller[]
  readonly #onError: (error: unknown) => void
  readonly #begun: (term: number) => void
  #controllers: readonly Controller[] = []
  #wanted: number | undefined
  #current: number | undefined
  #isStopped = false
  #work: Promise<void> = Promise.resolve()

  /** @param begun called once a term's controllers have started */
  constructor(
    make: (term: number) => readonly Controller[],
    onError: (error: unknown) => void,
    begun: (term: number) => void = () => undefined,
  ) {
    this.#make = make
    this.#onError = onError
    this.#begun = begun
  }

  /** Term whose controllers run now. */
  get term(): number | undefined {
    return this.#current === this.#wanted ? this.#current : undefined
  }

  gained(term: number): void {
    if (!this.#isStopped) this.#want(term)
  }

  lost(): void {
    this.#want(undefined)
  }

  /** Resolves when no controller runs. */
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
    for (const controller of [...this.#controllers].reverse()) {
      try {
        await controller.stop()
      } catch (error) {
        this.#onError(new Error(`controller ${controller.name} did not stop cleanly: ${messageOf(error)}`, { cause: error }))
      }
    }
    this.#controllers = []
    this.#current = undefined
    const term = this.#wanted
    if (term === undefined) return
    const controllers = this.#make(term)
    this.#controllers = controllers
    this.#current = term
    for (const controller of controllers) controller.start()
    if (this.#wanted === term) this.#begun(term)
  }
}
