/** Plays more random histories of a stack's deploys and rollbacks than ../releases/shallow.test.ts, with other seeds. */
import { testSearch } from '../releases/test-search.js'

testSearch('in 300 random histories', ['--seed', '1001', '--histories', '300'])
