/**
 * Types and helpers for the faults that the chaos test injects into a cluster of manager processes ("machines"). Each occurrence
 * is first planned from a seed as plain data, then injected and undone.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Random, randomBelow, shuffle } from '../../../lib/base/random.js'
import type { Machine, Machines } from './machines.js'

/** What the chaos test provides to a fault. */
export interface FaultDeps {
  readonly machines: Machines
  /** The leader's machine, if any manager responds. */
  leader(): Promise<Machine | undefined>
  /** Begins to replace a dead manager. The replacement must finish in the next quiet period at the latest. */
  replace(machine: Machine): void
  print(message: string): void
}

/** A capability that the test host must have to inject the fault. */
export type Need = 'network' | 'packet filter' | 'disk'

/** A kind of fault. Each occurrence is determined by the seed alone. */
export interface Fault {
  readonly needs: Need | undefined
  /**
   * Maximum pause between faults of this kind, or infinity for one per fault period. With short pauses, machines are mostly down
   * and no writes get tested.
   */
  readonly restMs: number
  draw(random: Random): PlannedFault
}

export interface PlannedFault {
  /** Plain data: what is done, to whom, for how long. */
  readonly plan: unknown
  /** Injects the fault once and undoes it, early if the signal aborts. Resolves to whether anything was injected. */
  make(deps: FaultDeps, signal: AbortSignal): Promise<boolean>
}

interface Definition<Plan> {
  readonly needs?: Need
  /** Default 2.5 s. */
  readonly restMs?: number
  plan(random: Random): Plan
  make(plan: Plan, deps: FaultDeps, signal: AbortSignal): Promise<boolean>
}

export function defineFault<Plan>({ needs, restMs = 2_500, plan, make }: Definition<Plan>): Fault {
  return {
    needs,
    restMs,
    draw(random) {
      const drawn = plan(random)
      return { plan: drawn, make: (deps, signal) => make(drawn, deps, signal) }
    },
  }
}

/** The most machines of a run. Plans may name machines that a smaller run lacks. */
export const machinesCount = 5

/** Selects victims: the first `count` running machines in `order`, with the leader first if `isLeader`. */
export interface VictimSelector {
  readonly count: number
  readonly isLeader: boolean
  readonly order: readonly number[]
}

export function planVictims(random: Random, count = 1): VictimSelector {
  const order = shuffle(
    random,
    Array.from({ length: machinesCount }, (_, number) => number),
  )
  return { count, isLeader: random() < 0.5, order }
}

export async function findVictims(
  { count, isLeader, order }: VictimSelector,
  { machines, leader }: FaultDeps,
): Promise<readonly Machine[]> {
  const first = isLeader ? await leader() : undefined
  // Another fault may have hit a machine during the leader lookup.
  const running = order.flatMap((number) => machines.all.filter((each) => each.number === number && each.state === 'on'))
  return running.sort((a, b) => Number(b === first) - Number(a === first)).slice(0, count)
}

export function between(random: Random, fromMs: number, toMs: number): number {
  return fromMs + randomBelow(random, toMs - fromMs)
}

/** Waits for `ms` or until the signal aborts. Never rejects, so the caller still undoes its fault. */
export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await sleep(ms, undefined, { signal }).catch(() => undefined)
}

export function names(machines: readonly Machine[]): string {
  return machines.map(({ name }) => name).join(', ')
}
