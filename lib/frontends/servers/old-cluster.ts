/**
 * Recognises servers and clusters that this release cannot work beside. Switching them one at a time would cut each switched
 * server off from the rest, so they must first be upgraded by the release that has the minimum feature level. Pure.
 */
import { isSkeinError, type SkeinError } from '../../base/errors.js'
import { compareVersions, firstReleaseOf, minimumLevel, releaseLevel, releaseVersion } from '../../base/version.js'
import { isBelowMinimum, nodeLevelOf, softwareOf } from '../../model/level.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { ServerInfo } from './inspect.js'
import { serverError } from './ssh.js'

const minimumRelease = firstReleaseOf(minimumLevel)

/** The release that the server's unit starts, whether skein or a person has installed it. */
function installedVersion({ current, unit }: Pick<ServerInfo, 'current' | 'unit'>): string | undefined {
  return current?.split('-')[0] ?? unit?.manual?.version
}

/** @param version A release, or the name of a version's folder, which starts with one. */
export function isTooOld(version: string | undefined): boolean {
  return version !== undefined && compareVersions(version, minimumRelease) < 0
}

/** Why the cluster cannot be upgraded one server at a time, if that is so. */
export function whyTooOld(level: number, nodes: readonly Pick<Node, 'name' | 'role' | 'description'>[]): string | undefined {
  // Such managers already refuse an old node, so an upgrade can only bring that node back.
  const managers = nodes.filter(({ role }) => role === 'manager')
  if (managers.every((node) => isBelowMinimum(node) || nodeLevelOf(node) >= releaseLevel) && level >= minimumLevel)
    return undefined
  const old = nodes.filter(isBelowMinimum).map((node) => `${node.name} runs skein ${softwareOf(node)?.version}`)
  if (old.length > 0) return old.join(', ')
  return level < minimumLevel ? `the cluster is at feature level ${level}` : undefined
}

/**
 * @param failure Why the cluster could not be reached, if that was tried.
 * @throws {SkeinError} ERR_SKEIN_SERVER if the cause is the age of the managers or of their feature level
 */
export function rejectOldManagers(servers: readonly { readonly info: ServerInfo }[], failure?: unknown): void {
  for (const { info } of servers)
    if (info.identity?.role === 'manager' && isTooOld(installedVersion(info)))
      throw tooOldError(info.target, `it runs skein ${installedVersion(info)}`)
  if (isSkeinError(failure, 'ERR_SKEIN_WIRE_VERSION') && failure.detail.theirs < minimumLevel)
    throw tooOldError(servers[0]?.info.target ?? 'cluster', `the cluster is at feature level ${failure.detail.theirs}`)
}

export function tooOldError(target: string, why: string): SkeinError<'ERR_SKEIN_SERVER'> {
  const lines = [
    `${why}, and skein ${releaseVersion} works only with ${minimumRelease} at feature level ${minimumLevel}, or later. To get there:`,
    `  1. Install skein ${minimumRelease} on this machine, and run skein server upgrade.`,
    '  2. Upgrade any other node that skein node ls lists with an older version, or remove it with skein node rm.',
    `  3. Run skein level release, and check that skein level show prints level ${minimumLevel}.`,
    `  4. Install skein ${releaseVersion} again, and run skein server upgrade.`,
    'nothing was changed',
  ]
  return serverError(target, 'too-old', lines.join('\n'))
}
