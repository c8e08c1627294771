/** The ways in which platforms replace an app's instances, and the outcome that each must have. */
import type { Deploy } from './deploy.js'

/**
 * What a new instance starts with: its predecessor's disk, an empty disk or none. `Clients` connect to separate managers instead.
 */
export const setups = ['Kept disks', 'Empty disks', 'No disks', 'Clients'] as const
export type Setup = (typeof setups)[number]
/**
 * The result of a deploy. `ok`: nothing is lost. `wait`: writes stop until the old instances restart. `refused`: new instances
 * fail to start. `recover`: the cluster must be recovered from a survivor. `reset`: all data is lost. `empty`: a new, empty
 * cluster was bootstrapped.
 */
export type Outcome = 'ok' | 'wait' | 'refused' | 'recover' | 'reset' | 'empty'

export interface Pattern {
  readonly name: string
  /** The number of app instances. */
  readonly count: 1 | 3
  /**
   * The expected outcomes with kept, empty and no disks. `a/b` means `a` after a clean stop and `b` after a kill. A trailing `*`
   * means that the outcome is `empty` if the new instances still have the bootstrap option `expect`.
   */
  readonly outcomes: readonly [string, string, string]
  run(deploy: Deploy): void
}

function rolling(deploy: Deploy): void {
  const startsFirst = deploy.setup !== 'Kept disks' && deploy.sim.oneOf(true, false)
  for (const old of deploy.wanted) {
    if (!startsFirst) deploy.stop([old])
    if (!deploy.isReady(deploy.replace([old]))) return
    // Kubernetes continues while the old instance is still terminating.
    if (startsFirst) deploy.signal([old])
  }
}

/**
 * Starts all new instances, and stops the old ones once the new are ready. If `network` isolates the new ones, the old keep
 * running.
 */
function startFirst(deploy: Deploy, options?: Parameters<Deploy['replace']>[1]): void {
  const old = deploy.wanted
  // The old instances' event loops may be blocked just when the new ones look for them.
  const busyMs = deploy.sim.oneOf(0, 0, 8_000)
  for (const each of old) each.pausedUntilMs = deploy.sim.now + busyMs
  if (deploy.isReady(deploy.replace(old, options)) && options?.network === undefined) deploy.stop(old)
}

function stopFirst(deploy: Deploy): void {
  const old = deploy.wanted
  deploy.stop(old)
  deploy.isReady(deploy.replace(old))
}

function scale(deploy: Deploy): void {
  const surplus = deploy.wanted.slice(1)
  deploy.stop(surplus)
  if (deploy.writes()) deploy.isReady(deploy.replace(surplus))
}

export const patterns: readonly Pattern[] = [
  { name: 'Rolling: one at a time, awaiting readiness', count: 3, outcomes: ['ok', 'ok', 'ok'], run: rolling },
  {
    name: 'Full surge: start all, then stop the old',
    count: 3,
    outcomes: ['refused', 'ok/recover', 'ok/reset'],
    run: startFirst,
  },
  {
    name: 'Blue/green, connected',
    count: 3,
    outcomes: ['ok/wait', 'ok/recover', 'ok/reset'],
    run: (deploy) => startFirst(deploy, { hasOwnDisks: true }),
  },
  {
    name: 'Blue/green, isolated',
    count: 3,
    outcomes: ['refused*', 'refused*', 'refused*'],
    run: (deploy) => startFirst(deploy, { hasOwnDisks: true, network: 2 }),
  },
  { name: 'Stop all, then start', count: 3, outcomes: ['ok', 'reset*', 'reset*'], run: stopFirst },
  { name: 'Scale from 3 to 1 and back', count: 3, outcomes: ['wait', 'recover', 'ok/reset'], run: scale },
  { name: 'Single instance, start first', count: 1, outcomes: ['refused', 'ok/recover', 'ok/reset'], run: startFirst },
  { name: 'Single instance, stop first', count: 1, outcomes: ['ok', 'reset*', 'reset*'], run: stopFirst },
]

/**
 * What a seed selects: whether old instances are killed, whether new ones keep the bootstrap option `expect`, and whether pauses
 * and partitions are injected. Any 20 consecutive seeds cover every combination.
 */
export function variantOf(seed: number) {
  return { isKill: seed % 2 === 1, keepsExpect: seed % 4 >= 2, hasFaults: seed % 5 === 4 }
}

export function expectedOutcome({ outcomes }: Pattern, setup: Setup, seed: number): Outcome {
  const [cell, { isKill, keepsExpect }] = [outcomes[setups.indexOf(setup)] ?? 'ok', variantOf(seed)]
  if (cell.endsWith('*') && keepsExpect) return 'empty'
  return cell
    .replace('*', '')
    .split('/')
    .at(isKill ? -1 : 0) as Outcome
}
