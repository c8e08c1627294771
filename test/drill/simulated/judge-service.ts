/** Service: how long each server may be without a healthy container that clients can reach. */
import type { Action, Step } from '../steps.js'
import { isFault } from '../steps.js'
import { type Server, servers } from './programs.js'
import type { World } from './world.js'

const restartMs = 15_000
const lossMs = 45_000

export function hasData(role: Server): boolean {
  return role === 'db' || role === 'cache'
}

function allowedMs(action: Action, role: Server): number {
  if (action.kind === 'restart-peer' || action.kind === 'upgrade' || action.kind === 'upgrade-build') return restartMs
  if (action.kind === 'move') return role === action.service ? restartMs : 0
  if (action.kind === 'update-db' || action.kind.startsWith('restore-')) return role === 'db' ? restartMs : 0
  if (action.kind === 'drain') return hasData(role) ? restartMs : 0
  if (action.kind === 'registry-away') return 0
  return isFault(action) || action.kind === 'restore' ? lossMs : 0
}

export class ServiceJudge {
  readonly #world: World
  /** Since when each server has had no healthy container. */
  readonly gaps = new Map<Server, number>()
  /** Undefined while the shop is not open. */
  #actions: readonly Action[] | undefined
  #outages = 0
  #repairedMs = 0

  constructor(world: World) {
    this.#world = world
  }

  begin({ action, meanwhile }: Step): void {
    this.#actions = meanwhile === undefined ? [action] : [action, meanwhile.action]
  }

  close(): void {
    this.#actions = undefined
    this.gaps.clear()
  }

  /** Runs a fault from its beginning to its repair. */
  async outage(work: () => Promise<unknown>): Promise<void> {
    this.#outages++
    await work()
    this.#outages--
    this.#repairedMs = this.#world.time.nowMs
  }

  look(): void {
    const [actions, { nowMs }] = [this.#actions, this.#world.time]
    if (actions === undefined) return
    for (const role of servers) {
      const isServed = this.#world.reaches('desk', role)
      if (!isServed && !this.gaps.has(role)) this.gaps.set(role, nowMs)
      const sinceMs = this.gaps.get(role)
      if (isServed) this.gaps.delete(role)
      if (sinceMs !== undefined) this.#judge(role, sinceMs, actions)
    }
  }

  #judge(role: Server, sinceMs: number, actions: readonly Action[]): void {
    const { time, judge } = this.#world
    const limitMs = Math.max(...actions.map((action) => allowedMs(action, role)))
    if (limitMs === 0) {
      judge.breaks('service', `${role} has no healthy container, although nothing has failed`)
      return
    }
    // Data stays on its host, and two faults may take the quorum or the images. Then only the repair can help.
    const needsRepair = hasData(role) || actions.every((action) => isFault(action) === actions.length > 1)
    if (needsRepair && this.#outages > 0) return
    const fromMs = needsRepair ? Math.max(sinceMs, this.#repairedMs) : sinceMs
    if (time.nowMs - fromMs > limitMs)
      judge.breaks('service', `${role} has had no healthy container for over ${limitMs / 1_000} s`)
  }
}
