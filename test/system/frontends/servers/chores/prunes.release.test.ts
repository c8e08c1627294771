import { testChores } from './judge.js'
import { chores } from './table.js'

testChores(chores.prunes)
