/** This release, as in package.json. */
export const releaseVersion = '0.11.0'

/**
 * The feature level, which rises when messages or replicated data change. Release 0.1.0 has level 1. A link uses the lower level
 * of its two ends. A cluster uses the level that all its managers support (`model/level`).
 */
export const releaseLevel = 11

/**
 * The level of the last release. Older peers cannot connect, and a leader raises an older cluster to this level before it does
 * anything else. So only the store, which replays old logs, and the readers of backups meet a lower one.
 */
export const minimumLevel = 10

const firstReleases = ['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0', '0.9.0', '0.10.0', '0.11.0']

/** The oldest release that understands a level. */
export function firstReleaseOf(level: number): string {
  return firstReleases[level - 1] ?? releaseVersion
}

/** Orders versions by their numbers, so that 0.9.0 comes before 0.10.0. Negative if `a` is older. */
export function compareVersions(a: string, b: string): number {
  return a.localeCompare(b, 'en', { numeric: true })
}
