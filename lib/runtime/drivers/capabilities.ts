/** The Linux capabilities of this process. @see capabilities(7) */
import { readFileSync } from 'node:fs'

export const capabilityNumbers = { CAP_NET_BIND_SERVICE: 10, CAP_NET_ADMIN: 12 } as const

/** The numbers in the effective, inheritable or ambient set. Empty on other systems. */
export function capabilitiesIn(set: 'Eff' | 'Inh' | 'Amb'): readonly number[] {
  let status = ''
  try {
    status = readFileSync('/proc/self/status', 'utf8')
  } catch {
    // Only Linux has the file.
  }
  const mask = BigInt(`0x${new RegExp(`^Cap${set}:\\s*(\\w+)`, 'm').exec(status)?.[1] ?? 0}`)
  return Array.from({ length: 64 }, (_, number) => number).filter((number) => (mask >> BigInt(number)) & 1n)
}
