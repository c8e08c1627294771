/**
 * offline: works on the directory of a stopped peer. It restores a backup, inspects and recovers Raft, and locks the keys.
 *
 * May import: everything below it. Must never know: the command line.
 * @module
 */
export { type RestoredCluster, type RestoreOptions, restoreBackup } from './restore.js'
