/**
 * The lowest layer of skein: general-purpose helpers for assertions, errors, retries, ids, time, randomness and bytes.
 *
 * May import: nothing. Must never know: that this is a cluster.
 * @module
 */
export {}
