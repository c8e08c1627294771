/** Plays part 2 of 16 of all pairs of operations on a simulated cluster. See ../README.md. */
import { testPairwiseCases } from '../test-cases.js'

testPairwiseCases('part 2 of all pairs', ['--shard', '2/16'])
