import type { Message } from '../../raft/core/index.js'
import { stepMs } from './link.js'

export interface InFlightMessage {
  readonly id: number
  readonly message: Message
  sentMs: number
  dueMs: number
}

export const delayMs = 300

/**
 * The simulated network of the Raft lab, an interactive teaching page. A line is the one-way connection between two servers. It
 * keeps its messages in order, unless the user delays one.
 */
export class LabNetwork {
  readonly flights = new Map<number, InFlightMessage>()
  readonly #blocked = new Set<string>()
  readonly #lastDueMs = new Map<string, number>()
  /** How many messages the run has sent. */
  sent = 0

  send(message: Message, nowMs: number): void {
    const line = lineOf(message.from, message.to)
    // Lines take 40, 50 or 60 ms, so that the replies to a broadcast arrive one after another.
    const latencyMs = 40 + ((message.from + message.to) % 3) * stepMs
    // Spacing keeps a burst apart on the screen. The cap keeps a long burst from holding up heartbeats.
    const spacedMs = Math.min((this.#lastDueMs.get(line) ?? 0) + stepMs, nowMs + 2 * latencyMs)
    const dueMs = Math.max(nowMs + latencyMs, spacedMs)
    this.#lastDueMs.set(line, dueMs)
    const id = ++this.sent
    this.flights.set(id, { id, message, sentMs: nowMs, dueMs })
  }

  /** Delays a message. `sentMs` is adjusted so that the message does not jump on the screen. */
  delay(flight: InFlightMessage, nowMs: number): void {
    const progress = Math.min(0.9, progressOf(flight, nowMs))
    flight.dueMs += delayMs
    flight.sentMs = flight.dueMs - (flight.dueMs - nowMs) / (1 - progress)
  }

  isBlocked(from: number, to: number): boolean {
    return this.#blocked.has(lineOf(from, to))
  }

  block(from: number, to: number): void {
    this.#blocked.add(lineOf(from, to))
  }

  cut(a: number, b: number): void {
    this.block(a, b)
    this.block(b, a)
  }

  mend(a: number, b: number): void {
    this.#blocked.delete(lineOf(a, b))
    this.#blocked.delete(lineOf(b, a))
  }

  heal(): void {
    this.#blocked.clear()
  }
}

/** How far a message has travelled, from 0 to 1. */
export function progressOf({ sentMs, dueMs }: InFlightMessage, nowMs: number): number {
  return Math.min(1, (nowMs - sentMs) / (dueMs - sentMs))
}

function lineOf(from: number, to: number): string {
  return `${from}>${to}`
}
