/** Compares `skein compose` with Docker Compose, for the random seeds 16 to 20. */
import { playRandomSequences } from './random-sequences.js'

playRandomSequences(16, 20)
