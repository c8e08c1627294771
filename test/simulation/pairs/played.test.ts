/**
 * Runs a fixed sample of the pairwise tests (`npm run pairs`) and their regression cases in a child process. Each case runs
 * operations, such as a deploy and a scale-down, on a simulated cluster. It fails if an invariant is violated: for example, data
 * is lost, requests go unserved, or a command hangs or falsely reports success.
 *
 * Error messages are scrambled, to catch code that depends on their wording. Two cases run twice, to check that their event log
 * (the story) is deterministic.
 */
import { fileURLToPath } from 'node:url'
import { formatCase } from './case.js'
import { allPairs, stableShuffle } from './draw.js'
import { testPairwiseCases } from './test-cases.js'

const onceFailed = fileURLToPath(new URL('../../../../test/simulation/pairs/once-failed.cases', import.meta.url))
const sample = stableShuffle(allPairs()).slice(0, 20).map(formatCase)
/** A case names the service's configuration, and then its steps. `a + b; c` runs b during a, and then c. */
const repeated = 'named-volume: busy-worker + crash-leader + deploy; move'
const withKeys = 'start-first: rename'
const cases = [repeated, repeated, withKeys, withKeys, ...sample].join('\n')

// All cases share one process, because the first cases in a process are the slowest.
testPairwiseCases(
  'a fixed sample, and the cases that once failed, with scrambled messages',
  ['--story', '--case', cases, '--replay', onceFailed],
  {
    nodeFlags: ['--import', new URL('scramble.js', import.meta.url).href],
    check(t, output) {
      const [first, second, third, fourth] = output.split('\n\n')
      t.equal(first, second, 'a case gives the same story each time')
      t.equal(third, fourth, 'also if it generates keys')
    },
  },
)
