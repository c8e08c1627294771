/**
 * The local side of `skein task cp`: packs local files into a tar archive to copy into a task, and unpacks an archive that comes
 * from a task.
 */
export { packCopy } from './pack-copy.js'
export { unpackCopy, unpackEntries } from './unpack-copy.js'
