/**
 * Model-checks whole releases: real peers deploy a stack with a migration in virtual time, and every pair of commands and faults
 * disturbs that, during the migration and at two moments after it. A wide scope is searched one level below `--depth`.
 */
import { testSearch } from '../releases/test-search.js'

testSearch('for every pair of disturbances', ['--scope', 'everything', '--depth', '3'])
