/** Compares `skein compose` with Docker Compose, for the random seeds 6 to 10. */
import { playRandomSequences } from './random-sequences.js'

playRandomSequences(6, 10)
