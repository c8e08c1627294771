/**
 * How a copy lies in an engine. Labels cannot be added to a volume, so a complete copy gets a second, empty volume whose label
 * describes it.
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

export function holdsCopy(volume: string): boolean {
  return volume.startsWith(copyPrefix)
}

/** Begins the id of a copy that an off-site run reads. Such a copy counts towards no quota, and lasts as long as its reader. */
export const runCopyPrefix = 'backup-'

export function isRunCopy({ id }: { readonly id: string }): boolean {
  return id.startsWith(runCopyPrefix)
}
