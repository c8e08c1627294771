/**
 * A node's entry point for routed networks, on which containers reach each other across nodes over WireGuard. It saves the
 * leader's plan of subnets and peers to disk, loads and starts the `RouteReconciler` with the first plan, and stops it when the
 * last routed network is removed.
 */

import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { abortable } from '../../base/async/abort.js'
import { limitConcurrency } from '../../base/async/limit-concurrency.js'
import { messageOf } from '../../base/errors.js'
import { writeFileAtomic } from '../../base/storage/atomic-file.js'
import { mkdir, rm } from '../../base/storage/queued-files.js'
import type { RoutedPlan } from '../../model/routed/plan.js'
import type { NetworkRef } from '../../model/traffic/network.js'
import { type Subnet, subnetOf } from '../../model/traffic/subnet.js'
import type { ContainerRoutes, PreparedRoutes } from '../drivers/container-routes.js'
import type { RoutedDeps } from './deps.js'
import type { RouteReconciler } from './router.js'

const planFile = 'routed.json'

export class RoutedNetworks implements ContainerRoutes {
  readonly #deps: RoutedDeps
  readonly #changes = limitConcurrency(1)
  /** A slow disk must not delay a route. */
  readonly #writes = limitConcurrency(1)
  #plan: RoutedPlan | undefined
  #router: RouteReconciler | undefined
  #isStopped = false

  constructor(deps: RoutedDeps) {
    this.#deps = deps
  }

  /** Follows the plan of the last start until the leader sends one, so that rules are repaired without a manager. */
  async start(): Promise<void> {
    const { dir } = this.#deps
    if (dir === undefined || !existsSync(join(dir, planFile))) return
    await this.#change(async () => await this.#follow(JSON.parse(await readFile(join(dir, planFile), 'utf8')), 'stored'))
  }

  /** @param plan Null if the cluster has no routed network. */
  setPlan(plan: RoutedPlan | null): void {
    if (this.#isStopped || (plan === null && this.#plan === undefined)) return
    this.#plan = plan ?? undefined
    void this.#change(async () => {
      await (plan === null ? this.#end('remove') : this.#follow(plan, 'current'))
      this.#writes(() => this.#save(plan)).catch((error: unknown) => this.#warn(error))
    })
  }

  /**
   * Called when this peer is rejected as a clone of a running node. Removes the device until the leader sends a plan again,
   * because WireGuard would otherwise send the original's packets here.
   */
  rejectedAsDuplicate(): void {
    if (this.#router !== undefined) void this.#change(() => this.#end('remove'))
  }

  subnets(): readonly Subnet[] {
    return this.#plan?.networks.map(({ subnet }) => subnetOf(subnet)) ?? []
  }

  async prepare(networks: readonly NetworkRef[], signal: AbortSignal): Promise<PreparedRoutes> {
    // A task's plan arrives no later than the task.
    const router = await abortable(
      this.#changes(async () => this.#router),
      signal,
      'prepare',
    )
    if (router === undefined) throw new Error("routed networks are not set up on this node; see the peer's log")
    return await router.prepare(networks, signal)
  }

  /** The device stays for as long as containers use it. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#change(() => this.#end('keep-if-used'))
    await this.#writes(async () => undefined)
  }

  /** Applies a plan that was read from disk (`stored`), or has come from the leader (`current`). */
  async #follow(plan: RoutedPlan, source: 'stored' | 'current'): Promise<void> {
    if (source === 'stored') this.#plan = plan
    this.#router ??= new (await import('./router.js')).RouteReconciler(this.#deps)
    this.#router.follow(plan, source)
  }

  async #end(device: 'remove' | 'keep-if-used'): Promise<void> {
    const router = this.#router
    this.#router = undefined
    await router?.stop(device)
  }

  async #save(plan: RoutedPlan | null): Promise<void> {
    const { dir } = this.#deps
    if (dir === undefined) return
    if (plan === null) return await rm(join(dir, planFile), { force: true })
    if (plan !== this.#plan) return // a newer plan is queued
    await mkdir(dir, { recursive: true, mode: 0o700 })
    await writeFileAtomic(join(dir, planFile), JSON.stringify(plan))
  }

  #change(work: () => Promise<void>): Promise<void> {
    return this.#changes(work).catch((error: unknown) => this.#warn(error))
  }

  #warn(error: unknown): void {
    this.#deps.logger.warn({ why: messageOf(error) }, 'could not update the routed networks')
  }
}

/** Removes the device and rules that a stopped peer has kept for its containers. @param dir See `RoutedDeps.dir`. */
export async function removeRoutesOf(node: string, dir: string): Promise<void> {
  if (existsSync(join(dir, planFile))) await (await import('./cleanup.js')).removeDevice(node)
}
