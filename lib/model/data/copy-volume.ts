/**
 * How volume snapshots ("copies" in the API) are stored in Docker. Each is a volume of its own. Docker cannot add labels to an
 * existing volume, so a complete snapshot gets a second, empty volume whose label describes it.
 */

export const copyPrefix = 'skein-copy-'
export const metadataSuffix = '.note'
export const metadataLabel = 'skein.copy'

export function copyVolumeOf(id: string): string {
  return copyPrefix + id
}

export function metadataVolumeOf(id: string): string {
  return copyVolumeOf(id) + metadataSuffix
}

export function isCopyVolume(volume: string): boolean {
  return volume.startsWith(copyPrefix)
}

/**
 * The id prefix of a temporary snapshot that an off-site backup reads. It counts towards no quota, and lasts as long as its
 * reader.
 */
export const backupCopyPrefix = 'backup-'

export function isBackupCopy({ id }: { readonly id: string }): boolean {
  return id.startsWith(backupCopyPrefix)
}
