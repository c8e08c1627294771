/**
 * Checks the data guarantee of the drill (the fault-injection test): no acknowledged write is lost, the database never starts
 * empty unless the operator asks for that, and it never has two writers. The example shop keeps orders in PostgreSQL (`db`) and
 * carts in Redis (`cache`). A violation throws `BrokenPromise`.
 */
import type { Host } from '../site/host.js'
import { BrokenPromise } from '../transcript.js'
import type { DataOwners } from './anomalies.js'
import { exec, type HostContainer, nameOf, runningOn } from './containers.js'
import { Ledger } from './ledger.js'

export class DataChecker {
  /** The ids of the acknowledged writes. */
  readonly ledgers = { order: new Ledger(), cart: new Ledger() }
  /** Where the database and the cache last ran. */
  readonly owners: DataOwners = {}
  /** Where the operator has asked the data to go. It may arrive there once. */
  readonly targets: DataOwners = {}
  readonly #hosts: readonly Host[]
  /** PostgreSQL's system identifier, which `initdb` generates. Undefined while the operator has asked for an empty database. */
  #identity: string | undefined
  /** The ids of the database containers whose identifier has been checked. */
  readonly #identified = new Set<string>()

  constructor(hosts: readonly Host[]) {
    this.#hosts = hosts
  }

  acceptEmptyDatabase(): void {
    this.#identity = undefined
  }

  /** Checks the containers that run now. */
  async check(running: readonly HostContainer[]): Promise<void> {
    for (const [errand, service] of [
      ['order', 'db'],
      ['cart', 'cache'],
    ] as const) {
      const writers = running.filter((each) => each.service === service)
      if (writers.length > 1) throw new BrokenPromise('data', `two writers run: ${writers.map(nameOf).join(' and ')}`)
      const [writer] = writers
      if (writer === undefined) continue
      // After its disk was destroyed (`isLost`), the service may start on any host.
      const owner = this.ledgers[errand].isLost ? undefined : this.owners[errand]
      if (owner !== undefined && owner !== writer.host.name && this.targets[errand] !== writer.host.name)
        throw new BrokenPromise('data', `${nameOf(writer)} runs without its data, which is on ${owner}`)
      this.owners[errand] = writer.host.name
    }
    const db = running.find(({ service }) => service === 'db')
    if (db === undefined || this.#identified.has(db.id)) return
    const identity = await query(db, 'select system_identifier from pg_control_system()')
    if (identity === undefined) return
    this.#identified.add(db.id)
    this.#identity ??= identity
    if (identity !== this.#identity) throw new BrokenPromise('data', `${nameOf(db)} runs on a new, empty database`)
  }

  /** Compares everything that was acknowledged with what the database and the cache hold. Both must run. */
  async audit(): Promise<void> {
    const acknowledged = { orders: this.ledgers.order.ids, carts: this.ledgers.cart.ids }
    const orders = await this.#query('db', (db) => query(db, 'select id from orders'))
    const carts = await this.#query('cache', (cache) => exec(cache, 'redis-cli', '--raw', 'keys', 'cart:*'))
    for (const [what, held] of [
      ['orders', orders],
      ['carts', carts?.replaceAll('cart:', '')],
    ] as const) {
      if (held === undefined) throw new BrokenPromise('data', `the ${what} cannot be read`)
      const ids = new Set(held.split('\n'))
      const lost = acknowledged[what].filter((id) => !ids.has(id))
      if (lost.length > 0)
        throw new BrokenPromise('data', `${lost.length} of ${acknowledged[what].length} acknowledged ${what} are gone`)
    }
  }

  /** The number of rows that the scheduled job has written. Undefined while the database does not respond. */
  async countReports(): Promise<number | undefined> {
    const count = await this.#query('db', (db) => query(db, 'select count(*) from reports'))
    return count === undefined ? undefined : Number(count)
  }

  async #query(
    service: string,
    question: (container: HostContainer) => Promise<string | undefined>,
  ): Promise<string | undefined> {
    const container = (await runningOn(this.#hosts)).find((each) => each.service === service)
    return container && (await question(container))
  }
}

function query(db: HostContainer, sql: string): Promise<string | undefined> {
  return exec(db, 'psql', '-U', 'shop', '-Atc', sql)
}
