/**
 * testing: suites for other implementations of skein's interfaces. The caller passes in a `t`-like object, so no test framework
 * is imported.
 *
 * May import: base, storage, model, security, overlay/transport, drivers. Must never know: tap.
 * @module
 */

export type { BatchOptions, Entry, Range, Storage, Write } from '../../base/storage/storage.js'
export type {
  Connection,
  ConnectionEnd,
  ConnectionUser,
  Diversion,
  Evidence,
  Listener,
  Transport,
} from '../../overlay/transport/transport.js'
export type { AuthorityWorld } from '../../protocol/security/authority.js'
export type { CertifiedRole } from '../../protocol/security/identity.js'
export type { Trust } from '../../protocol/security/trust.js'
export { type DriverCommands, type DriverSuite, testDriver } from './driver-suite.js'
export { ManualClock } from './manual-clock.js'
export { type StorageSuite, testStorage } from './storage-suite.js'
export type { SuiteRunner, SuiteTest } from './suite-test.js'
export { TestAuthority } from './test-authority.js'
export { type TransportSuite, testTransport } from './transport-suite.js'
