/**
 * base: shared primitives for asserts, errors, retries, ids, time, randomness and bytes. Internal code imports each file
 * directly. This file lists the package's exports.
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
