/**
 * The entry point of `npm run drill`, the fault-injection test that runs an example shop on three real or simulated hosts. Exits
 * with 0 if all guarantees held, 1 if not, and 2 if the drill cannot run as requested.
 */
import { lacksRelease, lastRelease } from '../../support/earlier-releases.js'
import { type DrillArguments, readArguments, usage } from './arguments.js'
import { drillBlocker, playReal } from './real.js'

const args = readOrExit()
if (args.isSimulated) {
  const { playSeeds } = await import('./seeds.js')
  process.exit((await playSeeds(args)) ? 0 : 1)
}
const blocker = drillBlocker() ?? upgradeBlocker(args)
if (blocker !== undefined) reject(`The drill cannot run here: ${blocker}. \`--simulated\` needs only Node.`)
// Exiting also tears down the test hosts and all their processes.
process.exit((await playReal(args)) ? 0 : 1)

function readOrExit(): DrillArguments {
  if (process.argv.includes('--help')) {
    console.log(usage)
    process.exit(0)
  }
  try {
    // npm changes the working directory, and passes the original one in INIT_CWD.
    return readArguments(process.argv.slice(2), process.env.INIT_CWD ?? '.', Math.floor(Math.random() * 1e6))
  } catch (error) {
    return reject(`${(error as Error).message}\n${usage}`)
  }
}

function upgradeBlocker({ steps }: DrillArguments): string | undefined {
  return (steps?.[0]?.action.kind === 'upgrade' && lacksRelease(lastRelease)) || undefined
}

function reject(message: string): never {
  console.error(message)
  process.exit(2)
}
