/** Plays part 3 of 16 of all pairs of operations on a simulated cluster. See ../README.md. */
import { testPairwiseCases } from '../test-cases.js'

testPairwiseCases('part 3 of all pairs', ['--shard', '3/16'])
