/** The cluster's record of which off-site backups hold which volumes. Pure. */
import { crc32 } from 'node:zlib'
import type { BackupHistory, KnownBackup } from './off-site.js'

/** Twice what the default retention keeps. Each entry has a number for every volume. */
const knownMax = 30

/** Stands for a binding in the cluster's record of a backup. */
export function checksumOf({ binding }: { readonly binding: string }): number {
  return crc32(binding)
}

/** Newest first. Below feature level 7, only the last complete backup is recorded. */
export function knownBackups({ known, good, saved = [] }: BackupHistory): readonly KnownBackup[] {
  return known ?? (good?.run ? [{ run: good.run, target: good.target, atMs: good.atMs, saved }] : [])
}

/** Incomplete backups never push out the newest complete one, which may be the only backup of a volume. */
export function withBackup(known: readonly KnownBackup[], added: KnownBackup): readonly KnownBackup[] {
  const all = [added, ...known.filter(({ run }) => run !== added.run)].sort((a, b) => b.atMs - a.atMs)
  const complete = all.find(({ isIncomplete }) => !isIncomplete)
  return all.filter((each, at) => at < knownMax || each === complete)
}
