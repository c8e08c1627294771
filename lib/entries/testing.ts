/**
 * `skein/testing`: test suites for your own drivers, storage and transports. They work with any test framework.
 * @module
 */

export type { BatchOptions, Entry, Range, Storage, Write } from '../base/storage/storage.js'
export { type DriverCommands, type DriverSuite, testDriver } from '../lab/testing/driver-suite.js'
export { ManualClock } from '../lab/testing/manual-clock.js'
export { type StorageSuite, testStorage } from '../lab/testing/storage-suite.js'
export type { SuiteRunner, SuiteTest } from '../lab/testing/suite-test.js'
export { TestAuthority } from '../lab/testing/test-authority.js'
export { type TransportSuite, testTransport } from '../lab/testing/transport-suite.js'
export type {
  Connection,
  ConnectionEnd,
  ConnectionUser,
  Diversion,
  Evidence,
  Listener,
  Transport,
} from '../overlay/transport/transport.js'
export type { AuthorityWorld } from '../protocol/security/authority.js'
export type { CertifiedRole } from '../protocol/security/identity.js'
export type { Trust } from '../protocol/security/trust.js'
