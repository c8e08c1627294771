import type { Fault } from '../fault.js'
import { clock } from './clock.js'
import { exchange } from './exchange.js'
import { fullDisk } from './full-disk.js'
import { kill } from './kill.js'
import { loss } from './loss.js'
import { partition } from './partition.js'
import { powerCut } from './power-cut.js'
import { stall } from './stall.js'

/** All faults that this machine supports run concurrently. */
export const faults = {
  kill,
  pause: stall,
  partition,
  loss,
  clock,
  'full disk': fullDisk,
  'power cut': powerCut,
  exchange,
} as const satisfies Readonly<Record<string, Fault>>

export type FaultName = keyof typeof faults
export const faultNames = Object.keys(faults) as readonly FaultName[]
