import type { Fault } from '../fault.js'
import { clock } from './clock.js'
import { exchange } from './exchange.js'
import { fullDisk } from './full-disk.js'
import { kill } from './kill.js'
import { loss } from './loss.js'
import { partition } from './partition.js'
import { powerCut } from './power-cut.js'
import { stall } from './stall.js'
import { stop } from './stop.js'

/** The faults that the chaos test can inject, by name. All that the test host supports run concurrently. */
export const faults = {
  kill,
  pause: stall,
  partition,
  loss,
  clock,
  'full disk': fullDisk,
  'power cut': powerCut,
  exchange,
  stop,
} as const satisfies Readonly<Record<string, Fault>>

export type FaultName = keyof typeof faults
export const faultNames = Object.keys(faults) as readonly FaultName[]

/** The default faults for each number of managers. */
export const defaultFaults: Readonly<Record<3 | 5, readonly FaultName[]>> = {
  3: ['pause', 'partition', 'loss', 'stop'],
  5: faultNames.filter((name) => name !== 'stop'),
}
