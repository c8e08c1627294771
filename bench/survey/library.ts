/** What the survey asks of skein and of the Redis libraries. Each side implements it with the calls that its users make. */
import type { Store as RateLimitStore } from 'express-rate-limit'
import type { Store as SessionStore } from 'express-session'

export interface Message {
  readonly serial: number
  readonly text: string
}

export interface WorkerSettings {
  readonly concurrency: number
  /** BullMQ has no such option. */
  readonly prefetch?: number
}

export interface SurveyQueue {
  add(data: Message, delayMs?: number): Promise<unknown>
  addMany(list: readonly Message[]): Promise<unknown>
  /** Adds a job, and waits for its result. */
  result(data: Message): Promise<unknown>
  work(handle: (data: Message) => unknown, settings: WorkerSettings): void
  pause(): Promise<unknown>
  resume(): Promise<unknown>
  /** The number of stored jobs that are not completed. */
  unfinished(): Promise<number>
  removeWaiting(): Promise<unknown>
  /** Stops the worker, and removes all jobs. */
  close(): Promise<unknown>
}

export interface Library {
  queue(name: string): SurveyQueue
  /** Acquires a free lock, and releases it. */
  lockAndRelease(name: string): Promise<unknown>
  get(key: string): Promise<string | null | undefined>
  put(key: string, text: string): Promise<unknown>
  delete(key: string): Promise<unknown>
  /** Resolves with the new value. */
  increment(key: string): Promise<number>
  cacheGet(key: string): Promise<Message | null | undefined>
  cacheSet(key: string, value: Message): Promise<unknown>
  cacheDelete(key: string): Promise<unknown>
  publish(topic: string, message: Message): Promise<unknown>
  /** Resolves with a function that unsubscribes. */
  subscribe(topic: string, receive: (message: Message) => void): Promise<() => void>
  sessions(prefix: string): SessionStore
  rateLimits(prefix: string): RateLimitStore
}

/** How long cache entries, sessions and rate limit windows last. Nothing expires during a run. */
export const hourMs = 3_600_000
