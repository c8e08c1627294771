import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { clipped, type EventFacts } from '../../model/event.js'
import { inNamespace } from '../../model/namespace.js'
import type { Store } from '../../store/store.js'
import type { Keeper } from '../keepers/leadership.js'
import type { Judged } from './route-certificates.js'

export interface WatchWorld {
  readonly store: Pick<Store, 'onChange' | 'submit'>
  readonly clock: Clock
  readonly logger: Logger
  judge(): readonly Judged[]
}

/** Timers do not follow a wall clock that is set, so no wait is longer than this. */
const lookMs = 3_600_000
/** Changes within this time share one look, because each look parses every certificate. */
const settleMs = 500
const retryMs = 5_000
/** Keeps one command small. Further events follow with the next look. */
const eventsMax = 100

/** Records an event when a route's certificate gets a problem, or a worse one. A new leader records lasting problems again. */
export class CertificateWatch implements Keeper {
  readonly name = 'certificates'
  readonly #world: WatchWorld
  readonly #stopping = new AbortController()
  /** The problems that have their event. */
  #recorded = new Set<string>()
  #due: { readonly atMs: number; cancel(): void } | undefined
  #unsubscribe: (() => void) | undefined
  #work: Promise<void> = Promise.resolve()

  constructor(world: WatchWorld) {
    this.#world = world
  }

  start(): void {
    this.#unsubscribe = this.#world.store.onChange((changes) => {
      if (
        changes.some((each) => each.kind === 'service' && each.type === 'set' && each.object.spec.routes?.some(({ tls }) => tls))
      )
        this.lookSoon()
    })
    if (this.#world.judge().length > 0) this.lookSoon()
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#unsubscribe?.()
    this.#due?.cancel()
    await this.#work
  }

  lookSoon(afterMs = settleMs): void {
    const { clock } = this.#world
    const atMs = clock.now() + afterMs
    if (this.#stopping.signal.aborted || (this.#due !== undefined && this.#due.atMs <= atMs)) return
    this.#due?.cancel()
    const cancel = clock.after(afterMs, () => {
      this.#due = undefined
      this.#work = this.#work.then(() => this.#look())
    })
    this.#due = { atMs, cancel }
  }

  async #look(): Promise<void> {
    const { store, clock, logger, judge } = this.#world
    const all = judge()
    const troubled = all.filter(({ problem }) => problem !== undefined)
    this.#recorded = new Set(troubled.map(keyOf).filter((key) => this.#recorded.has(key)))
    const fresh = troubled.filter((each) => !this.#recorded.has(keyOf(each))).slice(0, eventsMax)
    const waitMs = all.reduce((least, { changesAtMs }) => Math.min(least, changesAtMs - clock.wallMs()), lookMs)
    if (all.length > 0) this.lookSoon(fresh.length === eventsMax ? settleMs : Math.max(settleMs, waitMs))
    if (fresh.length === 0) return
    try {
      await store.submit([{ op: 'events.add', events: fresh.map(eventOf) }], { by: 'leader', signal: this.#stopping.signal })
    } catch (error) {
      logger.debug({ error: messageOf(error) }, 'events could not be recorded')
      this.lookSoon(retryMs)
      return
    }
    for (const each of fresh) this.#recorded.add(keyOf(each))
    // The ACME keeper has logged each failed order already.
    for (const { host, state, problem = '' } of fresh) if (state !== 'failing') logger.warn({ host }, problem)
  }
}

function keyOf({ host, source, state, notAfter }: Judged): string {
  return `${host} ${source} ${state} ${notAfter?.getTime()}`
}

/** The kind is `service`, because managers of earlier releases refuse an unknown kind. */
function eventOf({ service, namespace, state, problem = '' }: Judged): EventFacts {
  return { kind: 'service', action: `certificate-${state}`, name: service, detail: clipped(problem), ...inNamespace(namespace) }
}
