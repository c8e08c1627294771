/**
 * `npm run release-check` searches sequences ("histories") of commands and faults ("disturbances") during the deploy of a stack for
 * one that violates a property. Exits with 1 if a property is violated, and with 2 for wrong flags.
 */
import '../../pairs/instant-keys.js'
import { parseArgs } from 'node:util'
import { messageOf } from '../../../../lib/base/errors.js'
import { listOf, UsageError } from '../replay.js'
import { disturbances } from './disturbances.js'
import { moments } from './play.js'
import { properties } from './properties.js'
import { type Scope, scopes } from './scopes.js'
import { replay, search } from './search.js'

/** A history that does not end cannot be continued. */
const ignorable = Object.keys(properties).filter((name) => name !== 'ending')
const help = `npm run release-check -- [flags]
  --scope A,B       default: all of ${Object.keys(scopes).join(', ')}
  --depth N         the most disturbances after the scope's first deploy, or one less in a wide scope; default: 2
  --only A,B        tries these instead of the scope's disturbances: ${Object.keys(disturbances).join(', ')}
  --at A,B          tries the first at these instead of the scope's moments: ${moments.join(', ')}
  --ignore A,B      searches past violations of these properties: ${ignorable.join(', ')}
  --replay HISTORY  prints the story of one history, such as 'deploy,ctrl-c,starting,stop web'; needs one scope`

try {
  process.exitCode = await main()
} catch (error) {
  if (!(error instanceof UsageError)) throw error
  console.error(`${error.message}; see --help`)
  process.exitCode = 2
}

async function main(): Promise<number> {
  const flags = readFlags()
  if (flags.help) {
    console.log(help)
    return 0
  }
  const names = listOf('--scope', flags.scope, Object.keys(scopes)) ?? Object.keys(scopes)
  const [depth, actions] = [Number(flags.depth ?? 2), listOf('--only', flags.only, Object.keys(disturbances))]
  const at = listOf('--at', flags.at, moments)
  const ignored = listOf('--ignore', flags.ignore, ignorable)
  if (!Number.isInteger(depth) || depth < 0) throw new UsageError(`--depth: expected a whole number, got '${flags.depth}'`)
  const history = listOf('--replay', flags.replay, [...Object.keys(disturbances), ...moments])
  if (history !== undefined) {
    if (names.length !== 1) throw new UsageError('--replay needs one --scope')
    const { story, violation } = await replay({ ...(scopes[names.join()] as Scope), ignored }, history)
    console.log([...story, violation ? `VIOLATED ${violation.property}: ${violation.text}` : 'All properties hold.'].join('\n'))
    return Number(violation !== undefined)
  }
  let code = 0
  for (const name of names) {
    const [scope, began, counts] = [scopes[name] as Scope, process.cpuUsage(), new Map<string, number>()]
    const { histories, repeats, excuses } = await search(
      { ...scope, ignored, actions: actions ?? scope.actions, moments: at ?? scope.moments },
      {
        depth,
        onViolation(history, { property, text }) {
          const message = `${property}: ${text}`
          console.log(`VIOLATED ${message}: npm run release-check -- --scope ${name} --replay '${history}'`)
          counts.set(message, (counts.get(message) ?? 0) + 1)
          code = 1
        },
      },
    )
    const [{ user, system }, violations] = [process.cpuUsage(began), [...counts.values()].reduce((a, b) => a + b, 0)]
    const seconds = ((user + system) / 1e6).toFixed(1)
    console.log(
      `${name}, depth ${scope.isWide ? Math.max(0, depth - 1) : depth}: ${histories} histories, ${repeats} repeats, ${violations} violations, ${seconds} s of CPU time`,
    )
    for (const [message, count] of counts) console.log(`${String(count).padStart(6)}  ${message}`)
    for (const [excuse, count] of excuses) console.log(`${String(count).padStart(6)}  excused: ${excuse}`)
  }
  return code
}

function readFlags() {
  const text = { type: 'string' } as const
  try {
    return parseArgs({
      options: { scope: text, depth: text, only: text, at: text, ignore: text, replay: text, help: { type: 'boolean' } },
    }).values
  } catch (error) {
    throw new UsageError(messageOf(error))
  }
}
