/**
 * backup: the tables of a running cluster as one sealed file, and the tables of a new cluster from such a file.
 * @module
 */
export { type BackupRunInfo, FoundedTables, type Founder } from './founded-tables.js'
export { type BackupHead, headBytes, readHead } from './head.js'
export { missingBlobWarnings } from './missing.js'
export { BackupReader } from './reader.js'
export { restoreWarnings } from './restore-warnings.js'
export { type BackupSource, backupBytes, backupWithCopies, type CopyPart } from './writer.js'
