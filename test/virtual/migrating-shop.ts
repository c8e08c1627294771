/**
 * A fixture for testing deploys with database migrations in virtual time. The stack `shop` has a migration, and a web service and
 * a cron job that both wait for it. It comes in versions 1 to 3. Its tasks are functions (the inline driver) that record what
 * they do.
 */
import { once } from 'node:events'
import { pause } from '../../lib/base/pause.js'
import { inlineDriver, type Peer } from '../../lib/index.js'
import { clock, startPeer, type Teardown } from './support.js'

interface Context {
  readonly signal: AbortSignal
}

export const job = { mode: 'replicated-job', restart_policy: { condition: 'none' } }
export const inline = (command: string, more = {}) => ({ 'x-skein-driver': 'inline', command, ...more })
export const depends_on = { migrate: { condition: 'service_completed_successfully' } }

export class Shop {
  /** One entry for each migration that has completed or was stopped, such as `2 done` or `2 killed`. */
  readonly log: string[] = []
  /** The versions of the web service that are running. */
  readonly serving = new Set<number>()
  /** The versions of the cron job's runs. */
  readonly reports: number[] = []
  /** The versions whose migration fails. */
  readonly broken = new Set<number>()
  readonly #takesMs: number
  #schema = 0

  /** @param takesMs The time that the migration of version 2 takes. */
  constructor(takesMs = 100) {
    this.#takesMs = takesMs
  }

  driver() {
    const functions = [1, 2, 3].flatMap((version) => [
      [`migrate${version}`, (context: Context) => this.#migrate(version, context)] as const,
      [`serve${version}`, (context: Context) => this.#serve(version, context)] as const,
      [`report${version}`, async () => void this.reports.push(version)] as const,
    ])
    return inlineDriver({ functions: Object.fromEntries(functions) })
  }

  /** Like most tools, this migration fails if the database is newer than its files. */
  async #migrate(version: number, { signal }: Context): Promise<void> {
    if (this.#schema > version) throw new Error('unknown migration')
    await pause(clock, version === 2 ? this.#takesMs : 100, signal)
    if (this.broken.has(version)) throw new Error('duplicate column')
    this.log.push(`${version} ${signal.aborted ? 'killed' : 'done'}`)
    if (!signal.aborted) this.#schema = version
  }

  async #serve(version: number, { signal }: Context): Promise<void> {
    this.serving.add(version)
    await once(signal, 'abort')
    this.serving.delete(version)
  }
}

/**
 * The stack file of one version.
 * @param settings The migration's `deploy:` section.
 * @param more Replaces or adds services.
 */
export function shopOf(version: number, settings: object = job, more: object = {}) {
  const services = {
    migrate: inline(`migrate${version}`, { deploy: settings }),
    web: inline(`serve${version}`, { depends_on }),
    report: inline(`report${version}`, { depends_on, deploy: { ...job, 'x-skein-schedule': '*/20 * * * * *' } }),
    ...more,
  }
  return { name: 'shop', text: JSON.stringify({ services }, undefined, 1) }
}

export async function startShop(t: Teardown, takesMs?: number) {
  const shop = new Shop(takesMs)
  const peer = await startPeer(t, { drivers: [shop.driver()] })
  const deploy = (version: number, settings: object = job, o = {}, more = {}) =>
    peer.stacks.deploy(shopOf(version, settings, more), o)
  const { log, serving, reports, broken } = shop
  return { peer, deploy, log, serving, reports, broken }
}

/** Resolves with the call's error code, or with 'succeeds'. */
export function resultCodeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'succeeds',
    (error) => error.code,
  )
}

/** The outcome of each deploy in the stack's history, oldest first. */
export async function releaseOutcomesOf({ stacks }: Pick<Peer, 'stacks'>): Promise<readonly string[]> {
  return (await stacks.history('shop')).items.map(({ outcome }) => outcome).reverse()
}
