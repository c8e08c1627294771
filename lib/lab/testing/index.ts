/**
 * testing: suites for other implementations of skein's interfaces. The caller passes in a `t`-like object, so no test framework
 * is imported.
 *
 * May import: base, storage, model, security, overlay/transport, drivers. Must never know: tap.
 * @module
 */
export {}
