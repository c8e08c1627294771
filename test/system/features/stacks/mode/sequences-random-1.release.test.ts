/**
 * Compares `skein compose` with Docker Compose, each on its own real Docker engine, for the random seeds 1 to 10.
 *
 * Each seed starts a project of four services, and applies the same 12 random steps under both tools. A step is a command (such
 * as up, stop, restart, pull, build, run or down), a new image or edited file, a prune, or a fault: a container crashes, skein is
 * killed, the engine restarts or the host reboots. After each command or fault, both must agree on the exit code, on which
 * containers exist, run or were recreated, and on the files in them and in their volumes. The first difference fails the test.
 */
import { playRandomSequences } from './random-sequences.js'

playRandomSequences(1, 10)
