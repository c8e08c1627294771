/**
 * The cluster's record of which off-site backups hold which volumes. In each entry, `run` is the backup's name, `target`
 * identifies where it is stored, and `saved` lists its volumes by the checksums of their names. Pure.
 */

import { crc32 } from 'node:zlib'
import type { StackRef } from '../stacks/stack-node.js'
import type { BackupHistory, KnownBackup } from './off-site.js'

/** Twice the number of backups that the default retention keeps. Each entry stores a checksum for every volume. */
const knownMax = 30

/**
 * Identifies a volume in a backup's record. It is a checksum of the name of the volume's binding (the record of its node), not of
 * its data.
 */
export function checksumOf({ binding }: { readonly binding: string }): number {
  return crc32(binding)
}

/**
 * Identifies the output of a volume's backup command in a backup's record. The command may dump data that is stored elsewhere, so
 * a backup of the volume's files does not replace its output.
 */
export function checksumOfOutput({ binding }: { readonly binding: string }): number {
  return crc32(`output of ${binding}`)
}

/** Identifies a path of a Compose project in a backup's record. */
export function checksumOfFiles({ namespace = '', stack, path }: StackRef & { readonly path: string }): number {
  return crc32(`${namespace}/${stack}:${path}`)
}

/** For each checksum, the newest backup that holds its data. @param known Newest first. */
export function newestHolders(known: readonly KnownBackup[], checksums: readonly number[]): readonly KnownBackup[] {
  return checksums.flatMap((checksum) => known.find(({ saved }) => saved.includes(checksum)) ?? [])
}

/** Newest first. Below feature level 7 there is no list, and only the last complete backup (`good`) is recorded. */
export function knownBackups({ known, good, saved = [] }: BackupHistory): readonly KnownBackup[] {
  return known ?? (good?.run ? [{ run: good.run, target: good.target, atMs: good.atMs, saved }] : [])
}

/**
 * Adds a backup and trims the list to `knownMax`. The newest complete backup always stays, because it may be the only backup of a
 * volume.
 * @param needed The checksums of project files and volumes. A complete backup may lack them, so the newest backup of each stays
 * too.
 */
export function withBackup(
  known: readonly KnownBackup[],
  added: KnownBackup,
  needed: readonly number[] = [],
): readonly KnownBackup[] {
  const all = [added, ...known.filter(({ run }) => run !== added.run)].sort((a, b) => b.atMs - a.atMs)
  const complete = all.find(({ isIncomplete }) => !isIncomplete)
  const holders = newestHolders(all, needed)
  return all.filter((each, at) => at < knownMax || each === complete || holders.includes(each))
}
