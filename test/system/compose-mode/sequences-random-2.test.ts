/** Compares `skein compose` with Docker Compose on random sequences of commands and outages, for the seeds 11 to 20. */
import { playRandomSequences } from './random-sequences.js'

playRandomSequences(11, 20)
