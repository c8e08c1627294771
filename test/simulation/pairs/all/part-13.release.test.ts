/** Plays part 13 of 16 of all pairs of operations on a simulated cluster. See ../README.md. */
import { testPairwiseCases } from '../test-cases.js'

testPairwiseCases('part 13 of all pairs', ['--shard', '13/16'])
