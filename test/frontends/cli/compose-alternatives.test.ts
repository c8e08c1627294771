import t from 'tap'
import { alternatives } from '../../../lib/frontends/cli/commands/compose/alternatives.js'
import { fakeWorld, run } from './fake-world.js'

t.test('what Compose has and skein lacks is a usage error that names the alternative', async (t) => {
  for (const [keys, advice] of Object.entries(alternatives))
    for (const key of keys.split(', ')) {
      const world = fakeWorld()
      t.strictSame([await run(world, `compose ${key} 10`), world.out(), world.urls], [2, '', []], key)
      t.match(world.err(), advice, key)
    }
})

t.test('each alternative is a command', async (t) => {
  for (const [, line = ''] of Object.values(alternatives)
    .join()
    .matchAll(/`skein ([^`]+)`/g)) {
    const world = fakeWorld()
    await run(world, line.replace('=N', '=1'))
    t.notMatch(world.err(), /^error:/, line)
  }
})
