/**
 * wire: encodes values as bytes, and decodes and validates untrusted bytes.
 *
 * May import: base. Must never know: what any message means, who sends it, where it is stored.
 * Every layer above owns its own message types and builds their decoders from the readers here.
 * @module
 */
export {}
