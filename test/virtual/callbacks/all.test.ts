/** Every public callback with every mistake. */
import t from 'tap'
import { rows } from './rows.js'
import { allMistakes, play } from './table.js'

t.setTimeout(900_000)
play(t, rows, allMistakes)
