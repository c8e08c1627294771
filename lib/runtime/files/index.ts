/**
 * files: tar archives, and the folders that travel in them with a deploy. Callers load this module on first use.
 *
 * May import: base, model. Must never know: the tables, engines, how an archive gets from one host to another.
 * @module
 */
export { changedIn, keepOnly, unpackFolder } from './unpack.js'
