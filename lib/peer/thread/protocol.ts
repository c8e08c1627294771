/**
 * The messages, RPC methods and shared memory between the app and the worker thread that runs skein (`thread: true`). See
 * contributing/internals/leases.md.
 */
import type { MessagePort } from 'node:worker_threads'
import type { Logger } from '../../base/logger.js'
import type { HolderDeps } from '../../features/coordination/deps.js'
import type { LeaseRenewal, LeaseTerms, Renewal } from '../../features/coordination/lease-renewal.js'
import type { CatalogUpdate } from '../../model/traffic/catalog.js'
import type { ClaimGrant } from '../../protocol/contract/apps/leases.js'
import type { CallHead, StreamHead } from '../../protocol/contract/call.js'
import type { StreamMethod, UnaryMethod } from '../../protocol/contract/control.js'
import type { Endpoint, EndpointFilter } from '../../protocol/contract/networks.js'
import type { Status } from '../../protocol/contract/status.js'
import type { ServiceClientsDeps } from '../../runtime/ingress/app/service-clients.js'
import type { PeerOptions } from '../options.js'
import type { Dashboard, Metrics, Peer, PeerEvents } from '../types.js'

export interface ThreadPorts {
  readonly calls: MessagePort
  /** Synchronous calls: the app blocks until the response arrives. */
  readonly questions: MessagePort
  /**
   * Lease and leadership changes, which decide whether the app's AbortSignals have aborted. The app also reads this port
   * synchronously, while its event loop is blocked.
   */
  readonly urgent: MessagePort
}

export interface ThreadData {
  readonly ports: ThreadPorts
  readonly cells: Int32Array
  readonly hangMs: number
  readonly hasLogger: boolean
  /** The app's NODE_OPTIONS, for the tasks that the peer starts. The thread itself starts without them. */
  readonly nodeOptions: string | undefined
}

/**
 * Indexes into `ThreadData.cells`, which is shared memory. `beatMs` is the time of the thread's last heartbeat, truncated to 32
 * bits. The others count responses to synchronous calls, changes of the catalog (the routes and reachable tasks) and of the
 * endpoints, and timer ticks of the app's event loop.
 */
export const sharedCells = { responses: 0, beatMs: 1, catalog: 2, endpoints: 3, turns: 4 } as const

/** `to` is the number that the app gave a lease, or a stream under a lease. */
export type UrgentMessage =
  | { readonly type: 'renewed'; readonly to: number; readonly renewal: Renewal }
  | { readonly type: 'granted'; readonly to: number; readonly grant: ClaimGrant }
  | { readonly type: 'ended'; readonly to: number; readonly reason: unknown }
  | { readonly type: 'item'; readonly to: number; readonly item: unknown }
  | { readonly type: 'leads'; readonly term: number | undefined }
  | { readonly type: 'died'; readonly cause: unknown }

export type ThreadNotice =
  | { readonly type: 'log'; readonly level: keyof Logger; readonly fields: object; readonly words: string }
  | { readonly type: 'event'; readonly event: keyof PeerEvents; readonly value: unknown }
  | { readonly type: 'task left'; readonly task: string }

export interface PeerProperties extends Pick<Peer, 'id' | 'name' | 'role' | 'address' | 'leading' | 'monitoring'> {
  readonly dashboard: Omit<Dashboard, 'link'> | undefined
  readonly isReady: boolean
  readonly isLive: boolean
  readonly mayLead: boolean
}

/** A snapshot of the peer's state, which the app can still read after the thread has exited. */
export interface PeerReadings {
  readonly facts: PeerProperties
  readonly status: Status
  readonly metrics: Metrics
}

/** Options that may be functions. They cannot be sent to the thread, so the thread asks the app to run them. */
export type AppFunction = 'join' | 'passphrase' | 'reread'

interface StreamRequest {
  readonly id: number
  readonly verb: StreamMethod
  readonly params: unknown
}

/** The methods that the app calls on the thread. */
export interface ThreadCalls
  extends Pick<Peer, 'stop' | 'leave' | 'status' | 'metrics'>,
    Pick<Dashboard, 'link'>,
    Pick<ServiceClientsDeps, 'silentNodes' | 'openGateway' | 'openAddress' | 'countRequests'> {
  startPeer(
    start: { readonly options: PeerOptions; readonly network: string | undefined },
    signal?: AbortSignal,
  ): Promise<PeerReadings>
  startClient(
    start: { readonly url: string; readonly discover: boolean; readonly rereads: boolean },
    signal?: AbortSignal,
  ): Promise<ReturnType<HolderDeps['self']>>
  ended(): Promise<{ readonly failure: unknown; readonly readings: PeerReadings }>
  /** Resolves when the app has all notices. */
  flush(): Promise<void>
  ping(): void
  now(): number
  call(request: readonly [UnaryMethod, unknown, CallHead], signal?: AbortSignal): Promise<unknown>
  stream(request: StreamRequest & { readonly head: StreamHead | undefined }, signal: AbortSignal): Promise<void>
  openLease(request: {
    readonly id: number
    readonly terms: LeaseTerms
    readonly namespace: string | undefined
  }): Promise<Pick<LeaseRenewal, 'id' | 'ttlMs'>>
  followLease(request: StreamRequest & { readonly lease: number }, signal: AbortSignal): Promise<void>
  closeLease(lease: { readonly id: number; readonly isAbandoned: boolean }): Promise<void> | undefined
  facts(): PeerProperties
  listen(event: keyof PeerEvents): void
  announce(request: Parameters<Peer['announce']>): void
  withdraw(name: string): void
  catalog(): CatalogUpdate
  endpoints(filter: EndpointFilter | undefined): readonly Endpoint[]
  watchEndpoints(request: { readonly id: number; readonly filter: EndpointFilter }, signal: AbortSignal): Promise<void>
}

/** The methods that the thread calls on the app. */
export interface AppCalls {
  ping(): void
  notices(notices: readonly ThreadNotice[]): void
  /** Resolves when the reader has taken the item. */
  item(item: readonly [stream: number, value: unknown]): Promise<void> | undefined
  run(name: AppFunction): Promise<string | undefined>
  /** Resolves when the work of `onStop` has ended. */
  finishWork(timeoutMs: number | undefined): Promise<void> | undefined
  /** Ends the app's locks, singletons, cron jobs and queue workers. Resolves with whether the app has an `onLeader` callback. */
  stopHolders(nothing: undefined, quorumGone?: AbortSignal): Promise<boolean>
}
