/**
 * Runs shard 8 of 8 of the pairwise tests in a child process. They run every ordered pair of operations, such as a deploy and a
 * scale-down, against a simulated cluster, and fail if an invariant is violated.
 */
import { testPairwiseCases } from '../test-cases.js'

testPairwiseCases('part 8 of all pairs', ['--shard', '8/8'])
