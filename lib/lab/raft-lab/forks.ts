/** Decides where an action in the Raft lab starts a new run, so that the browser's Back button can return to the old one. */
import type { LabLink } from './link.js'

/** Whether the run has a future: an action that is still to come, or a later moment (`reachedMs`) that the user has seen. */
export function isRewound({ script, atMs }: LabLink, reachedMs: number): boolean {
  return Math.max(reachedMs, script.at(-1)?.atMs ?? 0) > atMs
}

/**
 * The run without its later actions. A student may not act during a challenge's `opening`, so a fork there is a fresh attempt.
 * It is also the only way to take back an action at the opening's last moment.
 */
export function forkOf(link: LabLink, opening?: LabLink): LabLink {
  if (opening !== undefined && link.atMs < opening.atMs) return { ...link, script: opening.script, atMs: opening.atMs }
  return { ...link, script: link.script.filter(({ atMs }) => atMs <= link.atMs) }
}
