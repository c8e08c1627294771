/**
 * Reads `codec.version`, by which an app versions the code of a replicated state machine. The codec may be a library's object
 * whose `version` is a release such as '1.2.3', which is ignored.
 */

import type { Logger } from '../../base/logger.js'
import type { Codec } from '../../protocol/contract/apps/machines.js'

/** Undefined unless the version is a whole number from 1. */
export function versionOf({ version }: Codec<unknown>): number | undefined {
  return typeof version === 'number' && Number.isSafeInteger(version) && version >= 1 ? version : undefined
}

/** Returns a function that warns of an ignored version, once for each machine. */
export function versionWarner(logger: Logger): (name: string, codec: Codec<unknown>) => void {
  const warned = new Set<string>()
  return (name, codec) => {
    const { version } = codec
    if (version === undefined || versionOf(codec) !== undefined || warned.has(name)) return
    warned.add(name)
    const got = typeof version === 'number' ? version : typeof version === 'string' ? `'${version.slice(0, 80)}'` : typeof version
    const message = `machine ${name}: codec.version is ignored: expected a whole number from 1, got ${got}; set one to keep new code from replaying old commands`
    logger.warn({ machine: name }, message)
  }
}
