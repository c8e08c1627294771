/** Plays part 11 of 16 of all pairs of operations on a simulated cluster. See ../README.md. */
import { testPairwiseCases } from '../test-cases.js'

testPairwiseCases('part 11 of all pairs', ['--shard', '11/16'])
