/**
 * Compares `skein compose` with Docker Compose (the twins) on random sequences, each on its own real Docker engine.
 *
 * Each seed starts a project of four services, and applies the same 12 random steps under both tools. A step is a command (such
 * as up, stop, restart, pull, build, run or down), a new image or edited file, a prune, or a fault: a container crashes, skein is
 * killed, the engine restarts or the host reboots. After each command or fault, both must agree on the exit code, on which
 * containers exist, run or were recreated, and on the files in them and in their volumes. The first difference fails the test.
 */
import t from 'tap'
import { pick, seededRandom } from '../../../../../lib/base/random.js'
import { editSecrets, prune, pruneNetworks, shopWithSite, timeout, twins } from './shop.js'

const commands = [
  ...['', ' db', ' web', ' worker', ' --no-deps web', ' --build', ' --pull always', ' --force-recreate db'].map(
    (rest) => `up -d${rest}`,
  ),
  ...['up -d', 'stop', 'stop db', 'stop web', 'start', 'start web', 'restart', 'restart db', 'pull', 'pull web', 'build'],
  ...['down', 'down -v', 'rm -f', 'rm -sf web', 'exec -T web true', "run --rm web sh -c 'cat /edition >>/data/run.log'"],
]

/**
 * The outages kill skein's process, restart the engine or reboot the host. The other events kill a container's process, edit a
 * secret and a config, or prune Docker's unused objects.
 */
const events = [...Object.values(twins.outages), 'crash db', 'crash site', editSecrets, pruneNetworks, prune]

/** Compose reports success for the start of a service that has no container. skein rightly fails, so that case is left out. */
function lineOf(command: string | undefined): string {
  return command === 'start web' ? '[ -z "$(compose ps -aq web)" ] || compose start web' : `compose ${command}`
}

/** Adds a test for each seed from the first argument to the second. SKEIN_TEST_SEQUENCES=101-120 overrides the range. */
export function playRandomSequences(...defaultSeeds: readonly [number, number]): void {
  const [firstSeed = 0, lastSeed = firstSeed] = process.env.SKEIN_TEST_SEQUENCES?.split('-').map(Number) ?? defaultSeeds
  for (let seed = firstSeed; seed <= lastSeed; seed++)
    t.test(`random sequence ${seed}`, { timeout }, async (t) => {
      const random = seededRandom(seed)
      // A project with the services db, web, worker and site. Each of its `changes` pushes a new image, or edits `.env` or the
      // build context.
      const { project, changes } = await shopWithSite(t, `random${seed}`)
      const next = () => {
        const draw = random()
        if (draw < 0.2) return pick(random, Object.values(changes))
        return draw < 0.45 ? pick(random, events) : lineOf(pick(random, commands))
      }
      await project.steps(['compose up -d', ...Array.from({ length: 12 }, next).flatMap((step) => step ?? [])])
    })
}
