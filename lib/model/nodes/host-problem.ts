/** The results of checking whether a host can run containers. */

/** Something on a host that keeps containers from working. */
export interface HostProblem {
  /** The check that failed. */
  readonly check: 'rights' | 'firewall' | 'names'
  /** What is wrong, for a person to read. */
  readonly text: string
  /** The line to add, or the command to run. */
  readonly remedy: string
}

/** Begins the text of a check that could not be made. */
export const uncheckedWords = 'not checked: '

/** The report of a host that could not be asked. */
export function uncheckedHost(why: string, remedy: string): readonly HostProblem[] {
  return (['rights', 'firewall', 'names'] as const).map((check) => ({ check, text: uncheckedWords + why, remedy }))
}
