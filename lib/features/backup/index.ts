/**
 * Backup and restore of the cluster state. A manager writes its tables as one file, encrypted with a passphrase, and a restore
 * builds the tables of a new cluster from that file. `off-site/` and `leader/` add off-site backups, which also include volume
 * data.
 * @module
 */

export { type BackupHeader, headBytes, readHead } from './header.js'
export { missingBlobWarnings } from './missing.js'
export { BackupReader } from './reader.js'
export { restoreWarnings } from './restore-warnings.js'
export { type BackupRunInfo, RestoredTables, type RestoringManager } from './restored-tables.js'
export { type BackupSource, backupBytes, backupWithCopies, type CopyPart } from './writer.js'
