/**
 * Refuses a cluster that managers of the last release keep below the minimum feature level. The handshake cannot, because it
 * compares only releases. Such a cluster would reject what this release takes for granted, such as a postponed job.
 */
import { SkeinError } from '../../../base/errors.js'
import { firstReleaseOf, minimumLevel, releaseLevel, releaseVersion } from '../../../base/version.js'
import { findLevel, levelOf } from '../../../model/level.js'
import type { Link } from '../../../overlay/transport/index.js'
import { headOf } from '../../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../../protocol/contract/control.js'

/** A cluster that does not respond in this time is not refused. */
const deadlineMs = 2_000

/**
 * For clients and workers. A manager needs no check, because it raises the level once it leads.
 * @param links Those to the cluster. Nothing is asked if they all lead to this release.
 * @throws {SkeinError} ERR_SKEIN_WIRE_VERSION
 */
export async function rejectHeldCluster(
  caller: ControlCaller,
  links: readonly Pick<Link, 'version'>[],
  signal: AbortSignal | undefined,
): Promise<void> {
  if (links.every(({ version }) => version >= releaseLevel)) return
  const level = await lastingLowLevel(caller, signal).catch(() => undefined) // the caller's own calls will report an outage
  if (level === undefined) return
  const needed = firstReleaseOf(minimumLevel)
  const message = `the cluster is at feature level ${level}, and this is skein ${releaseVersion}, which needs level ${minimumLevel}; upgrade every node to ${needed}, and run skein level release with that version`
  throw new SkeinError('ERR_SKEIN_WIRE_VERSION', message, { ours: releaseLevel, theirs: level })
}

/** Undefined unless the level is too low, and will not rise by itself. */
async function lastingLowLevel(caller: ControlCaller, signal: AbortSignal | undefined): Promise<number | undefined> {
  const head = () => headOf('status', { deadlineMs, signal })
  if (isEnough(levelOf(await caller.call('status', {}, head())))) return undefined
  // A manager reports its own level, which may lag behind. A leader of this release lists nodes only after it has raised it.
  const { items, version, stale } = await caller.call('nodes.list', {}, head())
  const status = await caller.call('status', {}, head())
  if (stale || status.appliedIndex < version || isEnough(levelOf(status))) return undefined
  const check = findLevel(status, items)
  return check.type === 'stay' && check.because.some(({ why }) => why !== 'unknown') ? check.level : undefined
}

function isEnough(level: number): boolean {
  return level >= minimumLevel
}
