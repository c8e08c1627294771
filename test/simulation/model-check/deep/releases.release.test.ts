/**
 * Model-checks whole releases: real peers deploy a stack with a migration in virtual time, and up to three commands or faults
 * disturb that. Each "scope" has a few of them, such as a rollback, Ctrl-C, a restart or a new leader.
 */
import { scopes } from '../releases/scopes.js'
import { testSearch } from '../releases/test-search.js'

const narrow = Object.keys(scopes).filter((name) => !scopes[name]?.isWide)

testSearch('to depth three', ['--scope', narrow.join(), '--depth', '3'])
