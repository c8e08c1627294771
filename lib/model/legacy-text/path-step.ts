/** The steps of `why` for a URL whose text a manager edits for other namespaces. Never reword them. Pure. */

import type { PathStepReason } from '../reasons/path-step.js'

export type LegacyPathStepReason = Extract<PathStepReason, { readonly code: 'published-port' | 'asleep' }>

export function legacyPathStepText(reason: LegacyPathStepReason): string {
  if (reason.code === 'published-port') return `port ${reason.port} is published by service ${reason.service}`
  const outlook = reason.canWake ? 'the next request wakes it' : 'cannot wake without a quorum; see skein status'
  return `service ${reason.service} is asleep, and ${outlook}`
}

/** Removes the service from a proxy's `published-port` text, wherever in its response that stands. */
export function withoutPublisher(problem: string): string {
  return problem.replace(/by service \S+/, 'by a service')
}
