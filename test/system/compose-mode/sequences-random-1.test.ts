import { playRandomSequences } from './random-sequences.js'

playRandomSequences(1, 10)
