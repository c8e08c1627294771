/** Compares `skein compose` with Docker Compose, for the random seeds 11 to 15. */
import { playRandomSequences } from './random-sequences.js'

playRandomSequences(11, 15)
