/** The steps of `why` for a URL that clients and managers of release 0.6.0 parse. Never reword them. Pure. */

import type { PathStepReason } from '../reasons/path-step.js'

export type LegacyPathStepReason = Extract<PathStepReason, { readonly code: 'published-port' | 'asleep' }>

export function legacyPathStepText(reason: LegacyPathStepReason): string {
  if (reason.code === 'published-port') return `port ${reason.port} is published by service ${reason.service}`
  const outlook = reason.canWake ? 'the next request wakes it' : 'cannot wake without a quorum; see skein status'
  return `service ${reason.service} is asleep, and ${outlook}`
}

export function pathStepReasonOf(text: string): LegacyPathStepReason | undefined {
  const [, port, publisher] = /^port (\d+) is published by service (\S+)/.exec(text) ?? []
  if (publisher !== undefined) return { code: 'published-port', port: Number(port), service: publisher }
  const [, service, cannotWake] = /^service (\S+) is asleep(, and cannot wake)?/.exec(text) ?? []
  return service === undefined ? undefined : { code: 'asleep', service, canWake: cannotWake === undefined }
}

/** Removes the service from a proxy's `published-port` text, wherever in its response that stands. */
export function withoutPublisher(problem: string): string {
  return problem.replace(/by service \S+/, 'by a service')
}
