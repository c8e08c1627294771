/**
 * Runs shard 4 of 8 of the pairwise tests (`npm run pairs`) in a child process. Each case applies two operations, such as a
 * deploy, scale, drain or backup, to one service, the second during or after the first. Real managers and agents run on simulated
 * hosts, under simulated HTTP traffic.
 *
 * Checkers watch the API, the containers and the responses. The test fails if, for example, data is lost, a healthy service stops
 * serving, an acknowledged setting disappears, a command falsely reports success, or the service never settles.
 */
import { testPairwiseCases } from '../test-cases.js'

testPairwiseCases('part 4 of all pairs', ['--shard', '4/8'])
