/**
 * The base class for one node's side of a volume move, snapshot, restore or import. It starts a helper container (the "mover")
 * that accesses the files as root, keeps it between copy passes, and closes after `sessionIdleMs` without use.
 */

import { messageOf, SkeinError } from '../../../../base/errors.js'
import { sessionIdleMs } from '../../../../model/data/transfer.js'
import type { MoverCommand } from '../../../files/mirror/commands.js'
import type { DataHost, DataOffer, DataPlace } from '../../engine-data.js'
import type { PausedContainers } from '../interruptions/pauses.js'
import { containersReaching, nameOf } from './locations.js'
import { DataMover, type MoverDeps } from './mover.js'

export interface DataSessionDeps extends MoverDeps {
  readonly retained?: {
    freeVolume(name: string): Promise<void>
    stopUnclaimed(isConcerned: (container: { readonly name: string }) => boolean): Promise<void>
  }
  readonly host: DataHost
  /** The peer's own directory, which must never be moved. */
  readonly dir: string | undefined
  nodeName(): string
  readonly pauses: Pick<PausedContainers, 'pause' | 'resume' | 'hasFault'>
}

export class TransferSession {
  readonly deps: DataSessionDeps
  readonly places: readonly DataPlace[]
  readonly #ending = new AbortController()
  readonly #start: () => Promise<DataMover>
  readonly #idle = setTimeout(() => (this.#commands > 0 ? this.touch() : void this.close()), sessionIdleMs).unref()
  #mover: Promise<DataMover> | undefined
  #offer: Disposable | undefined
  #commands = 0

  constructor(deps: DataSessionDeps, locations: readonly DataPlace[], access: 'read' | 'write', prepare: () => Promise<void>) {
    this.deps = deps
    this.places = locations
    this.#start = async () => {
      await prepare()
      return await DataMover.start(deps, locations, access)
    }
  }

  get ended(): AbortSignal {
    return this.#ending.signal
  }

  touch(): void {
    if (!this.ended.aborted) this.#idle.refresh()
  }

  /** Resolves when the mover can no longer write. Never rejects. */
  async close(): Promise<void> {
    this.#ending.abort()
    clearTimeout(this.#idle)
    this.#offer?.[Symbol.dispose]()
    await (await this.#mover?.catch(() => undefined))?.close()
  }

  async mover(): Promise<DataMover> {
    this.ended.throwIfAborted()
    this.#mover ??= this.#start()
    return await this.#mover
  }

  async *run(command: MoverCommand, signal = this.ended, input?: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
    this.#commands++
    try {
      yield* (await this.mover()).run(command, AbortSignal.any([signal, this.ended]), input)
    } finally {
      this.#commands--
      this.touch()
    }
  }

  /** Stops the containers that run without a task, as after `docker start`, if they can reach the data. */
  async stopUnclaimedUsers(): Promise<void> {
    const { retained, engine } = this.deps
    if (retained === undefined) return
    const users = (await containersReaching(engine, this.places)).map(nameOf)
    await retained.stopUnclaimed(({ name }) => users.includes(name))
  }

  /** Makes the handlers available to the other side, and returns the address and ticket with which it can call them. */
  offered(served: Parameters<DataHost['offer']>[0]): DataOffer {
    const offer = this.deps.host.offer(served)
    this.#offer = offer
    return { node: offer.node, address: offer.address, ticket: offer.ticket }
  }

  /** Ends the session, because its mover may be gone. Returns the error for the other end. */
  broken(cause: unknown): SkeinError {
    void this.close()
    return new SkeinError(
      'ERR_SKEIN_PRECONDITION',
      `${this.deps.nodeName()}: ${messageOf(cause)}`,
      { what: 'transfer', reason: 'interrupted' },
      { cause },
    )
  }
}
