/**
 * Model-checks whole releases. Real peers deploy a stack with a migration in virtual time, and up to two commands or faults
 * disturb that, such as a rollback, Ctrl-C, a restart or a new leader. The test fails if a user would not expect the outcome: for
 * example, a rollback skips a working release, or a version serves without its login. The files in ../deep/ try three.
 */
import { testSearch } from './test-search.js'

testSearch('to depth two', ['--depth', '2'])
