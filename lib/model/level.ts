/**
 * A cluster's level defines which commands and fields all managers support and may therefore write to the log. It only rises. A
 * manager below the level is refused, because it would build different tables from the same log.
 */
import { SkeinError } from '../base/errors.js'
import { releaseLevel, releaseVersion } from '../base/version.js'
import type { Cluster } from './cluster.js'
import type { Op } from './command.js'
import type { Node } from './node.js'
import { newestFieldOf } from './spec-level.js'

/** A peer's release, and the highest cluster level that it supports. */
export interface Software {
  readonly version: string
  readonly level: number
}

export const ownSoftware: Software = { version: releaseVersion, level: releaseLevel }

/** Assumed for peers that report no software, which release 0.1.0 does not. */
const firstSoftware: Software = { version: '0.1.0', level: 1 }

/**
 * This label on a manager's record caps the cluster's level, so that a downgrade stays possible.
 * A label is used because managers of every release replicate labels.
 */
export const holdLabel = 'skein.hold-level'

export function softwareOf({ description }: Pick<Node, 'description'>): Software | undefined {
  return description === undefined ? undefined : (description.software ?? firstSoftware)
}

/** The record has no `level` field until the level first rises. */
export function levelOf(cluster: Pick<Cluster, 'level'> | undefined): number {
  return cluster?.level ?? 1
}

/** The fields of a node's record that decide the level. */
type Candidate = Pick<Node, 'name' | 'role' | 'labels' | 'description'> & Partial<Pick<Node, 'becoming'>>

export type LevelFinding =
  /** All managers understand `level`, which is higher than the cluster's. */
  | { readonly type: 'rise'; readonly level: number }
  /** The level stays because of the listed managers. The list is empty if this release knows no higher level. */
  | { readonly type: 'stay'; readonly level: number; readonly because: readonly LevelObstacle[] }

export interface LevelObstacle {
  /** The manager's name. */
  readonly name: string
  /** `unknown` means that the manager has not registered yet and may support a higher level. */
  readonly why: 'older' | 'held' | 'unknown'
  readonly version: string | undefined
}

/** Decides whether the level may rise. Nodes being promoted count too, because they may become managers at any moment. */
export function findLevel(cluster: Pick<Cluster, 'level'> | undefined, nodes: Iterable<Candidate>): LevelFinding {
  const now = levelOf(cluster)
  let highest = releaseLevel
  const because: LevelObstacle[] = []
  for (const node of nodes) {
    if (node.role !== 'manager' && node.becoming !== 'manager') continue
    const software = softwareOf(node)
    const held = Number(node.labels[holdLabel] ?? Number.POSITIVE_INFINITY)
    const understood = software?.level ?? 1
    highest = Math.min(highest, understood, Number.isNaN(held) ? now : held)
    const why = software === undefined ? 'unknown' : understood <= now ? 'older' : held <= now ? 'held' : undefined
    if (why !== undefined && now < releaseLevel) because.push({ name: node.name, why, version: software?.version })
  }
  return highest > now ? { type: 'rise', level: highest } : { type: 'stay', level: now, because }
}

/** The level that each operation needs. All releases support the operations not listed here. */
const levelNeeded: { readonly [Name in Op['op']]?: number } = {
  'machine.open': 4,
  'machine.append': 4,
  'machine.piece': 4,
  'machine.switch': 4,
  'machine.remove': 4,
  'machine.digest': 5,
  'kv.check': 3,
  'kv.lifetime': 3,
  'kv.increment': 3,
  'kv.expire': 3,
  'events.add': 3,
  'service.ensured': 3,
  'lease.open': 3,
  'lease.end': 3,
  'claim.ask': 3,
  'claim.drop': 3,
  'run.start': 3,
  'run.end': 3,
  'run.skip': 5,
  'run.succeed': 5,
  'service.restart': 2,
  'service.retire': 3,
  'rollout.step': 3,
  'rollout.steer': 3,
  'node.drain': 3,
  'node.drained': 3,
  'service.write': 2,
  'job.start': 3,
  'job.record': 5,
  'job.skip': 5,
  'service.proved': 5,
  'service.preDeployed': 3,
  'service.certified': 3,
  'tasks.progress': 3,
  'registry.login': 3,
  'registry.logout': 3,
  'volume.adopt': 3,
  'volume.forget': 3,
  'volume.bind': 5,
  'volume.mark': 5,
  'service.imageVolumes': 5,
}

/**
 * Returns an error if the operations need a higher level. An older manager would skip them, and its tables would diverge.
 * `isPassing` is true if the only obstacles are managers that have not reported their level yet, as in a new cluster.
 */
export function refuseAbove(
  cluster: Cluster | undefined,
  nodes: Iterable<Node>,
  ops: readonly Op[],
): { readonly error: SkeinError<'ERR_SKEIN_PRECONDITION'>; readonly isPassing: boolean } | undefined {
  const { what, level: needed } = ops.flatMap(needsOf).reduce((a, b) => (b.level > a.level ? b : a), { what: '', level: 1 })
  if (needed <= levelOf(cluster)) return undefined
  const finding = findLevel(cluster, nodes)
  const because = finding.type === 'stay' ? finding.because : []
  const names = because.map(({ name, why, version }) => `${name} (${why === 'held' ? 'held by an operator' : (version ?? why)})`)
  const words = `${what}: this needs every manager to understand level ${needed}, and the cluster is at level ${levelOf(cluster)}; upgrade or release ${names.join(', ') || 'the managers'}, then try again`
  const error = new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'level' })
  return { error, isPassing: because.every(({ why }) => why === 'unknown') }
}

/** The features that an operation uses, each with its name for a refusal. */
function needsOf(op: Op): { readonly what: string; readonly level: number }[] {
  const needs: { what: string; level: number }[] = [
    { what: op.op, level: Math.max(levelNeeded[op.op] ?? 1, 'engine' in op ? 3 : 1) },
  ]
  if (op.op.startsWith('machine.') && 'version' in op && 'name' in op)
    needs.push({ what: `codec.version of machine ${op.name}`, level: 5 })
  if ('spec' in op) {
    const { path, level } = newestFieldOf(op.spec)
    needs.push({ what: `${path} of ${op.spec.name}`, level })
  }
  return needs
}

/** @param version The wire version negotiated with the manager, which is at most the level that the manager supports. */
export function refuseOldManager(
  cluster: Cluster | undefined,
  version: number,
): SkeinError<'ERR_SKEIN_WIRE_VERSION'> | undefined {
  const level = levelOf(cluster)
  if (version >= level) return undefined
  const words = `this manager's release understands level ${version}, and the cluster is at level ${level}; start it with the release that the other managers run`
  return new SkeinError('ERR_SKEIN_WIRE_VERSION', words, { ours: level, theirs: version })
}
