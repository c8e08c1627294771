/** Lets the volume commands take a directory by its relative path, as the Compose file has it. */

import { resolve } from 'node:path'
import { isRelative, matchesSourceName } from '../../../../model/data/volume.js'
import type { ExitCode } from '../../exit-codes.js'
import type { CliSession } from '../../session.js'

/**
 * Wraps a command whose first argument is a volume. A relative path is made absolute if the cluster tracks that directory.
 * Otherwise it is passed on unchanged, because it may name an uploaded folder.
 */
export function withVolumeName<Name extends string | undefined, Rest extends unknown[]>(
  command: (session: CliSession, name: Name | string, ...rest: Rest) => Promise<ExitCode>,
) {
  return async (session: CliSession, name: Name, ...rest: Rest): Promise<ExitCode> => {
    if (name === undefined || !isRelative(name)) return await command(session, name, ...rest)
    const path = resolve(session.deps.cwd, name)
    const { items } = await (await session.cluster()).volumes.list(session.call)
    return await command(session, items.some((each) => matchesSourceName(each.name, path)) ? path : name, ...rest)
  }
}
