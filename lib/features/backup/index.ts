/**
 * backup: the tables of a running cluster as one sealed file, and the tables of a new cluster from such a file.
 * @module
 */

export { type BackupHeader, headBytes, readHead } from './header.js'
export { missingBlobWarnings } from './missing.js'
export { BackupReader } from './reader.js'
export { restoreWarnings } from './restore-warnings.js'
export { type BackupRunInfo, RestoredTables, type RestoringManager } from './restored-tables.js'
export { type BackupSource, backupBytes, backupWithCopies, type CopyPart } from './writer.js'
