/**
 * Tests the advice that `skein compose` gives for the Docker Compose commands and flags that it lacks. `run` executes the CLI
 * against a fake cluster and returns the exit code. `deps.urls` lists the connections that it opened.
 */
import t from 'tap'
import { composeAlternatives } from '../../../../lib/frontends/cli/commands/compose/alternatives.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

t.test('what Compose has and skein lacks is a usage error that names the alternative', async (t) => {
  // Each key lists commands or flags, separated by commas. Exit code 2 is a usage error.
  for (const [keys, advice] of Object.entries(composeAlternatives))
    for (const key of keys.split(', ')) {
      const deps = fakeDeps()
      t.strictSame([await run(deps, `compose ${key} 10`), deps.out(), deps.urls], [2, '', []], key)
      t.match(deps.err(), advice, key)
    }
})

t.test('each alternative is a command', async (t) => {
  for (const [, line = ''] of Object.values(composeAlternatives)
    .join()
    .matchAll(/`skein ([^`]+)`/g)) {
    const deps = fakeDeps()
    await run(deps, line.replace('=N', '=1'))
    t.notMatch(deps.err(), /^error:/, line)
  }
})
