/** Configs are payloads that both tasks and operators may read. */
import type { PayloadHead } from './payload.js'

/** The replicated record. */
export interface Config extends PayloadHead {
  readonly data: Uint8Array
}
