/** Lets the driver, storage and transport conformance suites run under any test framework. */
import { ok, strictEqual } from 'node:assert'

/** The part of a test framework that the suites need. tap's `t` fits without an adapter. */
export interface SuiteTest {
  /** Runs a subtest, and resolves when it has ended. */
  test(name: string, body: (t: SuiteTest) => Promise<void>): PromiseLike<unknown>
  /** Fails the test unless both values are the same. */
  equal(found: unknown, wanted: unknown, ...message: [] | [string]): unknown
  /** Fails the test unless the value is truthy. */
  ok(found: unknown, ...message: [] | [string]): unknown
}

/** A framework whose tests fail by throwing: `{ test }` from `node:test` or Vitest, or the `t` of `node:test`. */
export interface SuiteRunner {
  /** Runs or registers a test. */
  test(name: string, body: () => Promise<void>): unknown
}

type Assertions = Pick<SuiteTest, 'equal' | 'ok'>

/** Takes the assertions from each subtest's argument, as in tap, or else from the runner, or else from Node. */
export function suiteTestOf(runner: SuiteTest | SuiteRunner): SuiteTest {
  const assertions: Assertions = canAssert(runner) ? runner : { equal: strictEqual, ok }
  const adapted: SuiteTest = {
    // Jest would take a declared parameter for its `done` callback.
    test: async (name, body) => await runner.test(name, (...[own]: unknown[]) => body(canAssert(own) ? own : adapted)),
    equal: assertions.equal.bind(assertions),
    ok: assertions.ok.bind(assertions),
  }
  return adapted
}

function canAssert(value: unknown): value is SuiteTest {
  const input = value as Partial<Assertions> | undefined
  return typeof input?.equal === 'function' && typeof input.ok === 'function'
}
