/**
 * The options and RPC declaration of `cluster.backup`, which streams the cluster's state as one encrypted file. `../define.ts`
 * explains the fields of a declaration.
 */

import * as v from 'valibot'
import type { WarningListener } from '../../../model/warning.js'
import { passphraseSaltBytes, sealKeyBytes } from '../../security/index.js'
import { defineMethod, returns } from '../define.js'
import { bytes } from '../schemas.js'

/** The options of `cluster.backup`. */
export interface BackupOptions {
  /** Must not be empty. The backup cannot be restored without this passphrase. */
  readonly passphrase: string
  /** Also holds the images of the built-in registry. The files of services are always included. Default false. */
  readonly images?: boolean | undefined
  /** Called at the end with the volumes and stored images that the file lacks. Default: the logger gets these warnings. */
  readonly onWarning?: WarningListener | undefined
  /** Stops the backup with ERR_SKEIN_ABORTED. */
  readonly signal?: AbortSignal | undefined
}

const bytesOf = (length: number) => v.pipe(bytes, v.length(length, `expected ${length} bytes`))

/**
 * The caller derives the key from the passphrase and sends it with its salt, so the passphrase itself is never sent.
 * @internal
 */
export const backupKey = { salt: bytesOf(passphraseSaltBytes), key: bytesOf(sealKeyBytes) }

/** @internal */
export const backupMethods = {
  /**
   * Streams the chunks of the backup file, encrypted with `key`, which never appears in an error (`hidden`). Any manager serves
   * it from its own state, and every call is audited. The caller needs a manager's credentials (`access`) or a cluster admin's
   * access key (`keyRole`).
   */
  backup: defineMethod({
    params: v.strictObject({ ...backupKey, images: v.exactOptional(v.literal(true)) }),
    result: returns<Uint8Array>(),
    effect: 'stream',
    servedBy: 'manager',
    access: 'operators',
    keyRole: 'clusterAdmin',
    audit: 'always',
    hidden: 'key',
  }),
}
