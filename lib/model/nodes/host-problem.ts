/** The results of checking whether a host can run containers. */

import { legacyHostText } from '../legacy-text/host.js'
import type { HostReason } from '../reasons/host.js'

/** Something on a host that keeps containers from working. */
export interface HostProblem {
  /** The check that failed: the peer's permissions, the host's firewall, or the resolution of service names in containers. */
  readonly check: 'rights' | 'firewall' | 'names'
  /** What is wrong, for a person to read. */
  readonly text: string
  /** `text` for programs. */
  readonly reason?: HostReason
  /** The line to add, or the command to run. */
  readonly remedy: string
}

/** Builds a problem as a node reports it: as text only. The manager adds `reason`, so nodes of every release are handled alike. */
export function hostProblem(check: HostProblem['check'], reason: HostReason, remedy: string): HostProblem {
  return { check, text: legacyHostText(reason), remedy }
}

/** The report of a host that could not be asked. */
export function uncheckedHost(why: string, remedy: string): readonly HostProblem[] {
  return (['rights', 'firewall', 'names'] as const).map((check) => hostProblem(check, { code: 'unchecked', why }, remedy))
}
