/** A config is a stored file that tasks receive, as in Docker Swarm. Unlike a secret, operators may read it too. */
import type { PayloadHead } from './payload.js'

/** The replicated record. */
export interface Config extends PayloadHead {
  readonly data: Uint8Array
}
