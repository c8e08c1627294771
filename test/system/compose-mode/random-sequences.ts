/** Seeded sequences of commands and changes, under `skein compose` and Docker Compose. */
import t from 'tap'
import { pick, seededRandom } from '../../../lib/base/random.js'
import { shopOf, timeout } from './shop.js'

const commands = [
  ...['', ' db', ' web', ' worker', ' --no-deps web', ' --build', ' --pull always', ' --force-recreate db'].map(
    (rest) => `up -d${rest}`,
  ),
  ...['up -d', 'stop', 'stop db', 'stop web', 'start', 'start web', 'restart', 'restart db', 'pull', 'pull web', 'build'],
  ...['down', 'down -v', 'rm -f', 'rm -sf web', 'exec -T web true', "run --rm web sh -c 'cat /edition >>/data/run.log'"],
]

export function playRandomSequences(firstSeed: number, lastSeed: number): void {
  for (let seed = firstSeed; seed <= lastSeed; seed++)
    t.test(`random sequence ${seed}`, { timeout }, async (t) => {
      const random = seededRandom(seed)
      const { project, changes } = await shopOf(t, `random${seed}`)
      const next = () => (random() < 0.25 ? pick(random, Object.values(changes)) : `compose ${pick(random, commands)}`)
      await project.steps(['compose up -d', ...Array.from({ length: 12 }, next).flatMap((step) => step ?? [])])
    })
}
