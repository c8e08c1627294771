/**
 * Types shared by the real and the simulated drill, the fault-injection test that runs an example shop on three hosts. An anomaly
 * is something wrong that a checker has found, and a disturbance is a fault or operation that the drill has caused. An anomaly
 * fails the run unless an "exception" (a rule in exceptions.ts) tolerates it.
 *
 * A "year" is one whole run, and the shop is "calm" once it has recovered from a step.
 */
import type { Action, Fault, HostName } from '../steps.js'

/**
 * The kinds of request that clients make. `page` and `socket` need only the replicated app. `order` also needs the database, and
 * `cart` the cache.
 */
export const errands = ['page', 'socket', 'order', 'cart'] as const
export type Errand = (typeof errands)[number]

/** The host that has the data of an errand. */
export type DataOwners = Partial<Record<Errand, HostName>>

export type Store = 'db' | 'cache'
export const storeOf: Readonly<Partial<Record<Errand, Store>>> = { order: 'db', cart: 'cache' }

/** A service's role in the shop, such as `app` or `db`, which stays the same when the service is renamed. */
export function roleOf(service: string): string {
  const name = service.replace(/^shop_|2$/g, '')
  return { api: 'app', front: 'web' }[name] ?? name
}

export interface Disturbance {
  /**
   * `host` also stands for the loss of a host's engine, cable or disk space. `cluster` is a restore.
   * `db` and `cache`: the operator has asked to update, move or restore that store. `crash`: a peer is killed, and its tasks run on.
   */
  readonly kind: 'peer' | 'crash' | Store | 'host' | 'drain' | 'registry' | 'cluster' | 'upgrade' | 'removal'
  readonly host?: HostName | undefined
  readonly fault?: Fault['kind'] | undefined
  /** The roles that ran on this host and on no other when the disturbance began, once for each replica. */
  readonly soleHostOf?: readonly string[]
  readonly startMs: number
  /** Infinity until it is repaired. */
  repairedMs: number
}

export interface Circumstances {
  readonly nowMs: number
  /** The first action of the current step. */
  readonly action: Action['kind'] | undefined
  /** Those since the shop was last calm. */
  readonly disturbances: readonly Disturbance[]
  /** All disturbances of the run. */
  readonly history: readonly Disturbance[]
  /** By role, the hosts on which it has run since the shop was last calm, or to which its data was sent. */
  readonly hosts: ReadonlyMap<string, ReadonlySet<HostName>>
  /** When an operation last failed, unless it has succeeded since. The keys are like `deploy app` and `move db`. */
  readonly failedAtMs: ReadonlyMap<string, number>
  /** When the CPUs of the drill's own machine were last saturated. */
  readonly busyAtMs: number
}

/** A failed request. In the simulation, a moment in which a service has no healthy container. */
export interface Outage {
  /** The roles that had to work. */
  readonly needs: readonly string[]
  /** The host whose port 80 the client uses. */
  readonly door?: HostName
  readonly startMs: number
  /** The start of the client's first failed request since its last success. */
  readonly gapStartMs: number
  /** The client's earlier failed requests that only a failover explains, since the shop was last calm, and the time they took. */
  readonly spent?: { readonly requests: number; readonly ms: number }
}

export interface FailedCommand {
  /** Its first words, such as `stack deploy`. */
  readonly command: string
  /** The error code without `ERR_SKEIN_`, and the reason code if there is one: `PRECONDITION/no-rollback`. */
  readonly code: string
  readonly startMs: number
  /** What the operator knows in advance. */
  readonly precondition?: 'bad version' | 'bad first version' | 'no earlier version' | undefined
  /** The store whose data the command transfers. */
  readonly store?: Store | undefined
}

/** An entry in the list of problems, with names in place of ids. */
export interface Alert {
  readonly id: string
  readonly kind: string
  readonly severity: string
  readonly role?: string | undefined
  readonly host?: string | undefined
  /** The roles of other services that suffer from this cause. */
  readonly affects: readonly string[]
  /** skein can no longer tell whether the problem persists. */
  readonly isUnknown: boolean
  /** The title, detail and id, as the transcript shows them. */
  readonly text: string
}

/** Something is wrong on one of these hosts, and was right at `startMs`. */
export interface Damage {
  readonly hosts: readonly string[]
  readonly startMs: number
}

/** The details of each type of anomaly. */
export interface Anomalies {
  outage: Outage
  command: FailedCommand
  /** A problem that skein lists although the shop is healthy. */
  alert: Alert & { readonly isYearOver: boolean }
  /** An outage of over 10 s for which the list has no cause. */
  'unexplained outage': { readonly isStarting: boolean; readonly door?: HostName }
  /** After a successful command, a host has more or fewer containers than it should. */
  'wrong containers': Damage
  'replaced task': Damage
  'closed socket': Damage
  'lost data': Damage
  'lost log': Damage
  'lost job': Pick<Damage, 'startMs'>
}
