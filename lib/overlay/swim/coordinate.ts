/**
 * Vivaldi network coordinates. Each peer adjusts its position from measured round trips, so that the latency between any two
 * peers can be estimated without measuring it.
 */
import type { Random } from '../../base/random.js'

export const dimensions = 8

/** A Vivaldi coordinate, in milliseconds. Distances estimate round-trip times, and the height models the access link. */
export interface Coordinate {
  readonly position: readonly number[]
  readonly heightMs: number
  /** The error estimate: 1.5 at first, near 0 once converged. */
  readonly error: number
}

export const originCoordinate: Coordinate = Object.freeze({
  position: Object.freeze(new Array<number>(dimensions).fill(0)),
  heightMs: 0.01,
  error: 1.5,
})

/** Bound on each axis, in milliseconds. Keeps coordinates received from peers from overflowing. */
export const coordinateMaxMs = 600_000

const errorMax = 1.5
const heightMinMs = 0.01
/** How fast position and error follow one sample. @see Dabek et al., Vivaldi (SIGCOMM 2004) §3 */
const gain = 0.25

/** The round trip to be expected between two members. */
export function roundTripMs(one: Coordinate, other: Coordinate): number {
  return distance(one.position, other.position) + one.heightMs + other.heightMs
}

/** Our new coordinate after measuring a round trip to a member at `other`. */
export function updateCoordinate(own: Coordinate, other: Coordinate, measuredMs: number, random: Random): Coordinate {
  const rttMs = Math.max(0.01, measuredMs)
  const expectedMs = roundTripMs(own, other)
  const relativeError = Math.abs(expectedMs - rttMs) / rttMs
  const weight = own.error / Math.max(own.error + other.error, 1e-6)
  const error = Math.min(errorMax, gain * weight * relativeError + own.error * (1 - gain * weight))
  const force = gain * weight * (rttMs - expectedMs)
  const away = direction(own.position, other.position, random)
  const position = own.position.map((value, axis) => value + (away.unit[axis] as number) * force)
  const climb = away.length > 1e-6 ? ((own.heightMs + other.heightMs) * force) / away.length : 0
  return {
    position: position.map((value) => Math.max(-coordinateMaxMs, Math.min(coordinateMaxMs, value))),
    heightMs: Math.max(heightMinMs, Math.min(coordinateMaxMs, own.heightMs + climb)),
    error,
  }
}

/** From `to` towards `from`; any direction when they coincide. */
function direction(from: readonly number[], to: readonly number[], random: Random): { unit: number[]; length: number } {
  const length = distance(from, to)
  const apart = length > 1e-6 ? from.map((value, axis) => value - (to[axis] as number)) : from.map(() => random() - 0.5)
  const size = Math.hypot(...apart) || 1
  return { unit: apart.map((value) => value / size), length }
}

function distance(one: readonly number[], other: readonly number[]): number {
  let sum = 0
  for (let axis = 0; axis < dimensions; axis++) sum += ((one[axis] as number) - (other[axis] as number)) ** 2
  return Math.sqrt(sum)
}
