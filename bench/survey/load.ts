/** The shape of the survey's operations, and the loop that times them. */
import type { Library } from './library.js'

export interface Context {
  readonly library: Library
  /** Random, and of the row's size. */
  readonly text: string
  /** Unique to the operation and the side, since two sides share a cluster. It names the queue or the topic, and begins each key. */
  readonly name: string
}

export interface Round {
  readonly inFlight: number
  readonly forMs: number
}

export interface Sample {
  readonly count: number
  readonly timeMs: number
}

/** An operation that is ready to be timed. Both methods throw if the work was not really done. */
export interface Load {
  time(round: Round): Promise<Sample>
  close(): Promise<unknown>
}

export interface Operation {
  open(context: Context): Load | Promise<Load>
  /** Replaces the calls in flight that the flags choose. */
  readonly inFlight?: (chosen: readonly number[]) => readonly number[]
  readonly hasPayload?: false
  /** False if it syncs nothing, so that replicas would make no difference to Redis. */
  readonly isDurable?: false
  /** It runs first, without a warm-up. */
  readonly isCold?: true
  /** Subscribers to the topic besides the publisher. */
  readonly otherSubscribers?: number
}

/** Numbers the calls of a load through all its rounds. */
export class Caller {
  count = 0
  readonly #call: (serial: number) => Promise<unknown>

  constructor(call: (serial: number) => Promise<unknown>) {
    this.#call = call
  }

  /**
   * Each of `inFlight` loops awaits its call before it makes the next.
   * @param settle Awaits the work that the calls have left behind, which is timed too.
   */
  async time({ inFlight, forMs }: Round, settle?: () => Promise<unknown>, countMax = Number.POSITIVE_INFINITY): Promise<Sample> {
    const [beganMs, first] = [performance.now(), this.count]
    const loop = async (): Promise<void> => {
      do await this.#call(this.count++)
      while (performance.now() < beganMs + forMs && this.count - first < countMax)
    }
    await Promise.all(Array.from({ length: inFlight }, loop))
    await settle?.()
    return { count: this.count - first, timeMs: performance.now() - beganMs }
  }
}

/** Lets callers wait until their job or message has arrived. */
export class Arrivals {
  readonly #waiting = new Map<number, () => void>()

  of(serial: number): Promise<void> {
    return new Promise((arrive) => this.#waiting.set(serial, arrive))
  }

  note(serial: number): void {
    this.#waiting.get(serial)?.()
    this.#waiting.delete(serial)
  }
}
