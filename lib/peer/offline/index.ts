/**
 * offline: works on the directory of a stopped peer. It restores a backup, inspects and recovers Raft, and locks the keys.
 *
 * May import: all lower layers, peer. Must never know: the command line.
 * @module
 */
export { type RestoredCluster, type RestoreOptions, restoreBackup } from './restore.js'
