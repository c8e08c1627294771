/** `skein cache`: shows and resizes the cache that apps share, which is held in the leader's memory. */

import type { Command } from 'commander'
import type { CacheUsage } from '../../../protocol/contract/apps/cache.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { memoryBytes } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { memoryText } from '../print/print.js'
import type { CliSession } from '../session.js'

export function addCacheCommands(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein cache show', 'skein cache resize 256M'])
  const cache = program.command('cache').description("inspect and resize the apps' shared cache")
  const add = (name: string, description: string): Command => addSharedOptions(cache.command(name).description(description))
  add('show', "show the cache's size limit, and each namespace's memory, hits and evictions").action(withSession(show))
  add('resize', "set cacheBytes, the leader's memory for all caches")
    .argument('<size>', 'from 2M to 1G; 64M in a new cluster', memoryBytes)
    .action(withSession(resize))
}

async function show(session: CliSession): Promise<ExitCode> {
  const status = await (await session.cluster()).caches.status(session.call)
  const { cacheBytes, items } = status
  // The arguments are the output for JSON, for the default format, and for `--quiet`.
  session.output.value(status, [`limit ${memoryText(cacheBytes)}`, ...items.map(usageText)], String(cacheBytes))
  return exitCodes.done
}

async function resize(session: CliSession, cacheBytes: number): Promise<ExitCode> {
  await (await session.cluster()).caches.configure({ cacheBytes }, session.call)
  session.output.value({ cacheBytes }, `the cache may use ${memoryText(cacheBytes)}`, [])
  return exitCodes.done
}

function usageText({ namespace = 'default', sizeBytes, entries, hits, misses, evictions }: CacheUsage): string {
  return `${namespace}: size ${memoryText(sizeBytes)}, entries ${entries}, hits ${hits}, misses ${misses}, evictions ${evictions}`
}
