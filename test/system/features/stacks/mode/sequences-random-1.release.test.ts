/** Compares `skein compose` with Docker Compose, for the random seeds 1 to 5. */
import { playRandomSequences } from './random-sequences.js'

playRandomSequences(1, 5)
