/** This machine's side of `skein task cp`. */
export { packCopy } from './pack-copy.js'
export { unpackCopy } from './unpack-copy.js'
