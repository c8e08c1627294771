/** Tests a driver that has only the required members. A "unit" is its handle for one task. */
import { once } from 'node:events'
import t from 'tap'
import { type DriverCommands, type DriverSuite, testDriver } from '../../../lib/entries/testing.js'
import { inlineDriver, type MinimalDriver, type MinimalUnit, type UnitEnd } from '../../../lib/index.js'
import { withUnitDefaults } from '../../../lib/runtime/drivers/minimal-driver.js'
import { createPeer, freshDir, pass, startPeer } from '../support.js'

class BareUnit implements MinimalUnit {
  readonly #ended = Promise.withResolvers<UnitEnd>()
  #host: string | undefined
  get host(): string | undefined {
    return this.#host
  }
  async start(): Promise<void> {
    this.#host = '127.0.0.2'
  }
  wait(): Promise<UnitEnd> {
    return this.#ended.promise
  }
  async stop(): Promise<void> {
    this.#ended.resolve({ code: 0 })
  }
}

const bare: MinimalDriver = { name: 'bare', prepare: async () => new BareUnit() }
const spec = { name: 'web', task: { driver: 'bare', command: ['web'] } }

t.test('a driver with only prepare, start, wait and stop runs, updates and removes a service without a warning', async (t) => {
  const warnings: unknown[] = []
  t.capture(process, 'emitWarning', (warning: unknown) => void warnings.push(warning))
  const warn = (...args: unknown[]) => void warnings.push(args)
  const logger = { debug() {}, info() {}, warn, error: warn }
  const peer = await startPeer(t, { drivers: [bare], logger, dir: freshDir(t) })
  await peer.services.create(spec, { wait: true })
  t.equal((await peer.services.restart('web', { wait: true })).running, 1)
  t.strictSame(await Array.fromAsync(peer.services.logs('web')), [])
  await peer.services.remove('web', { wait: true })
  await pass(60_000)
  t.strictSame(warnings, [])
})

t.test('a unit with defaults may be frozen, and shows what its start has set', async (t) => {
  const unit = withUnitDefaults(Object.freeze(new BareUnit()))
  await unit.start(new AbortController().signal)
  t.equal(unit.host, '127.0.0.2')
})

t.test("a default never replaces a unit's own method", async (t) => {
  let removals = 0
  const unit = withUnitDefaults(Object.assign(new BareUnit(), { remove: async () => void removals++ }))
  await unit.remove()
  t.equal(removals, 1)
  t.equal(withUnitDefaults(Object.assign(new BareUnit(), { remove: unit.remove, logs: unit.logs })) instanceof BareUnit, true)
})

t.test('a refusal names the part that a driver lacks', async (t) => {
  const cases: readonly (readonly [unknown, RegExp])[] = [
    [{ name: 'bare' }, /driver bare has no prepare\(\)/],
    [{ prepare: bare.prepare }, /the driver has no name/],
    [{ ...bare, abilities: ['remote'] }, /driver bare is remote, and has no describe\(\)/],
    [() => bare, /call the function/],
    [null, /an object with name and prepare\(\)/],
  ]
  for (const [driver, message] of cases)
    await t.rejects(createPeer({ drivers: [driver as MinimalDriver] }), { code: 'ERR_SKEIN_INVALID_OPTION', message })
})

const inline = inlineDriver({
  functions: {
    sleep: async ({ signal }) => void (await once(signal, 'abort')),
    exit: async ({ args }) => Number(args[0]),
  },
})
const sleep = ['sleep']
const commands: DriverCommands = {
  sleep,
  ignoreStop: sleep,
  exit: (code) => ['exit', String(code)],
  print: () => sleep,
  flood: () => sleep,
  printEnv: () => sleep,
  missing: ['missing'],
}

const prepare: MinimalDriver['prepare'] = async (task, signal) => {
  const unit = await inline.prepare(task, signal)
  return { start: (signal) => unit.start(signal), wait: () => unit.wait(), stop: (graceMs) => unit.stop(graceMs) }
}

/** Runs the one test of the suite that has `title` in its name. Rejects if it fails. */
async function runOne(title: string, driver: Omit<MinimalDriver, 'name'>, suite: Partial<DriverSuite> = {}): Promise<void> {
  const bodies: (() => Promise<void>)[] = []
  const test = (name: string, body: () => Promise<void>) => name.includes(title) && bodies.push(body)
  await testDriver({ test }, { name: 'bare', make: () => ({ name: 'bare', ...driver }), commands, ...suite })
  await bodies[0]!()
}

t.test('the conformance suite accepts a driver without describe, logs and remove', async (t) => {
  await testDriver(t, { name: 'bare', make: () => ({ name: 'bare', abilities: [], prepare }), commands })
})

t.test('the conformance suite checks the mounts of a driver without logs', async (t) => {
  const check = (readCode: number) =>
    runOne(
      'does what it declares',
      { abilities: ['mounts'], prepare: (task, signal) => prepare({ ...task, spec: { ...task.spec, mounts: [] } }, signal) },
      {
        mount: { type: 'volume', source: 'data', target: '/data' },
        commands: { ...commands, writeFile: () => commands.exit(0), printFile: () => commands.exit(readCode) },
      },
    )
  await t.resolves(check(0))
  await t.rejects(check(1), /a later task finds it/)
})

t.test('the conformance suite stops a stubborn task of a driver without logs', async (t) => {
  const cannotForce: MinimalDriver['prepare'] = async () =>
    Object.assign(new BareUnit(), { stop: () => Promise.reject(new Error('it still runs')) })
  await t.rejects(runOne('ignores the stop signal', { prepare: cannotForce }), /it still runs/)
})

t.test('the conformance suite lets a unit without remove keep its lines', async (t) => {
  const unit: MinimalUnit = {
    start: async () => {},
    wait: async () => ({ code: 0 }),
    stop: async () => {},
    async *logs() {
      for (const text of ['first', 'last']) yield { stream: 'stdout', at: new Date(), text }
    },
  }
  const check = (unit: MinimalUnit) => runOne('until it is removed', { prepare: async () => unit }, { logBytesMax: 1024 })
  await t.resolves(check(unit))
  await t.rejects(check({ ...unit, remove: async () => {} }))
})
