/** Compares `skein compose` with Docker Compose on random sequences of commands and outages, for the seeds 1 to 10. */
import { playRandomSequences } from './random-sequences.js'

playRandomSequences(1, 10)
