import { playRandomSequences } from './random-sequences.js'

playRandomSequences(11, 20)
