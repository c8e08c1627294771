/**
 * The lowest layer of skein: general-purpose helpers for assertions, errors, retries, ids, time, randomness and bytes. Internal
 * code imports each file directly. Only the names that belong to the package's public API are re-exported here.
 *
 * May import: nothing. Must never know: that this is a cluster.
 * @module
 */
export {
  type ConfChangeReason,
  type ErrorCode,
  type ErrorDetail,
  isSkeinError,
  type OtherClusterReason,
  type PortInUseReason,
  type PreconditionReason,
  SkeinError,
} from './errors.js'
export type { Logger } from './logger.js'
