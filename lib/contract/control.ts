/** All verbs of the control API, collected from one file for each noun, and the interface that delivers them to a manager. */

import { SkeinError } from '../base/errors.js'
import { accessVerbs } from './access.js'
import { auditVerbs } from './audit.js'
import { authorityVerbs } from './authority.js'
import { backupVerbs } from './backup.js'
import { blobVerbs } from './blobs.js'
import type { CallHead, StreamHead } from './call.js'
import type { Traits } from './define.js'
import { eventVerbs } from './events.js'
import { imageVerbs } from './images.js'
import { kvVerbs } from './kv.js'
import { leaseVerbs } from './leases.js'
import { logVerbs } from './logs.js'
import { machineVerbs } from './machines.js'
import { namespaceVerbs } from './namespaces.js'
import { networkVerbs } from './networks.js'
import { nodeVerbs } from './nodes.js'
import { payloadVerbs } from './payloads.js'
import { problemVerbs } from './problems.js'
import { queueVerbs } from './queues.js'
import { releaseVerbs } from './releases.js'
import { rolloutVerbs } from './rollouts.js'
import { certificateVerbs, routeVerbs } from './routes.js'
import { serviceVerbs } from './services.js'
import { statusVerbs } from './status.js'
import { storedImageVerbs } from './stored-images.js'
import { taskVerbs } from './tasks.js'
import { topicVerbs } from './topics.js'
import { transferVerbs } from './transfers.js'
import { usageVerbs } from './usage.js'
import { volumeVerbs } from './volumes.js'
import { watchVerbs } from './watch.js'

export const verbs = {
  ...accessVerbs,
  ...auditVerbs,
  ...authorityVerbs,
  ...backupVerbs,
  ...blobVerbs,
  ...eventVerbs,
  ...imageVerbs,
  ...kvVerbs,
  ...leaseVerbs,
  ...logVerbs,
  ...machineVerbs,
  ...namespaceVerbs,
  ...networkVerbs,
  ...nodeVerbs,
  ...payloadVerbs,
  ...problemVerbs,
  ...queueVerbs,
  ...releaseVerbs,
  ...rolloutVerbs,
  ...routeVerbs,
  ...certificateVerbs,
  ...serviceVerbs,
  ...statusVerbs,
  ...storedImageVerbs,
  ...taskVerbs,
  ...topicVerbs,
  ...transferVerbs,
  ...usageVerbs,
  ...volumeVerbs,
  ...watchVerbs,
}

type Verbs = typeof verbs

export type AnyVerb = keyof Verbs
/** A verb that answers with a stream. */
export type StreamVerb = { [V in AnyVerb]: Verbs[V]['effect'] extends 'stream' ? V : never }[AnyVerb]
/** A verb that answers once. */
export type Verb = Exclude<AnyVerb, StreamVerb>

export type Params<V extends AnyVerb> = NonNullable<Verbs[V]['types']>[0]
/** The answer, or one item of a stream. */
export type Result<V extends AnyVerb> = NonNullable<Verbs[V]['types']>[1]

export const verbNames = Object.keys(verbs) as readonly AnyVerb[]

export function isStream(verb: AnyVerb): verb is StreamVerb {
  return verbs[verb].effect === 'stream'
}

export function traitsOf(verb: StreamVerb): Extract<Traits, { effect: 'stream' }>
export function traitsOf(verb: AnyVerb): Traits
export function traitsOf(verb: AnyVerb): Traits {
  return verbs[verb] as Traits
}

/** Delivers verbs to a manager, either over a link or within the process. */
export interface ControlCaller {
  /** Aborts when the peer or client that makes the calls stops. */
  readonly stopping?: AbortSignal
  call<V extends Verb>(verb: V, params: Params<V>, head: CallHead): Promise<Result<V>>
  stream<V extends StreamVerb>(
    verb: V,
    params: Params<V>,
    signal: AbortSignal | undefined,
    head?: StreamHead,
  ): AsyncIterable<Result<V>>
}

/** The error for a write that may or may not have been applied. */
export function unknownOutcome(
  verb: Verb,
  requestId: string,
  cause: unknown,
  why = 'no answer came',
): SkeinError<'ERR_SKEIN_OUTCOME_UNKNOWN'> {
  const words = `${verb}: ${why}; it may have happened. A retry with requestId ${requestId} is safe`
  return new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', words, { requestId }, { cause })
}
