/**
 * Reads and writes tar archives, and packs and unpacks the folders that a deploy uploads in them. It also has the code that
 * copies the files of volumes. Callers load this module on first use.
 *
 * May import: base, storage, model. Must never know: the tables, engines, how an archive gets from one host to another.
 * @module
 */
export { changedIn, keepOnly, unpackFolder } from './unpack.js'
