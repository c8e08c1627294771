/**
 * `npm run release-check` plays random histories of a stack's deploys and rollbacks, and compares what a user sees with the
 * predictions of `oracle`. Exits with 1 if a property is violated, and with 2 for wrong flags.
 */
import { readFlags, runMain } from '../command-line.js'
import '../../pairs/instant-keys.js'
import { listOf, UsageError } from '../replay.js'
import { type Played, playRandom, replay } from './play.js'
import { traits } from './shop.js'
import { steps } from './steps.js'

const words = [...Object.values(traits).flat(), ...Object.keys(steps)]
const help = `npm run release-check -- [flags]
  --histories N     how many random histories to play; default: 100
  --seed N          the seed of the first one; default: 1
  --steps N         the length of each; default: 12
  --replay HISTORY  prints the story of one history, such as 'pre-deploy,deploy,deploy crash,rollback'; may be repeated
A history consists of: ${words.join(', ')}`

await runMain(main)

async function main(): Promise<number> {
  const text = { type: 'string' } as const
  const flags = readFlags({
    histories: text,
    seed: text,
    steps: text,
    replay: { ...text, multiple: true },
    help: { type: 'boolean' },
  })
  if (flags.help) {
    console.log(help)
    return 0
  }
  let violations = 0
  for (const history of flags.replay ?? []) {
    const played = await replay(listOf('--replay', history, words) ?? [])
    console.log([...played.story, played.violation ? describe(played) : `HOLDS ${history}`].join('\n'))
    if (played.violation) violations++
  }
  if (flags.replay !== undefined) return Number(violations > 0)
  const [count, seed] = [numberOf('histories', flags.histories ?? '100'), numberOf('seed', flags.seed ?? '1')]
  const length = numberOf('steps', flags.steps ?? '12')
  for (let done = 1; done <= count; done++) {
    const played = await playRandom(seed + done - 1, length)
    if (played.violation) violations++
    if (played.violation) console.log(describe(played))
    if (done % 10 !== 0 && done < count) continue
    const { user, system } = process.cpuUsage()
    console.log(`seed ${seed}: ${done} histories, ${violations} violations, ${((user + system) / 1e6).toFixed(1)} s of CPU time`)
  }
  return Number(violations > 0)
}

function describe({ violation, history }: Played): string {
  return `VIOLATED ${violation?.property}: ${violation?.text}: npm run release-check -- --replay '${history}'`
}

function numberOf(flag: string, text: string): number {
  if (!/^\d+$/.test(text)) throw new UsageError(`--${flag}: expected a whole number, got '${text}'`)
  return Number(text)
}
