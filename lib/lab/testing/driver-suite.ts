/**
 * The conformance suite for drivers, which run a node's tasks as containers, processes or functions. A unit is a driver's handle
 * for one task.
 */

import { setImmediate } from '../../base/timers.js'
import { sumBy } from '../../base/values/sum.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import type { Mount } from '../../model/data/mount.js'
import { type DriverAbility, driverAbilities } from '../../model/nodes/driver-abilities.js'
import type { LogOptions, UnitLogLine } from '../../model/tasks/task-io.js'
import { hasOwnAddress } from '../../model/traffic/port.js'
import type { Assigned, Unit } from '../../runtime/drivers/driver.js'
import { driverProblem, type MinimalDriver, withUnitDefaults } from '../../runtime/drivers/minimal-driver.js'
import { plainTask } from './plain-task.js'
import { type SuiteRunner, type SuiteTest, suiteTestOf } from './suite-test.js'

/** The `spec.command` that produces each test behaviour with the driver under test. */
export interface DriverCommands {
  /** Prints `ready` once it can handle a stop request, then runs until it gets one. */
  readonly sleep: readonly string[]
  /** Prints `ready`, then ignores stop requests. */
  readonly ignoreStop: readonly string[]
  /** Ends with this exit code. */
  exit(code: number): readonly string[]
  /** Prints these lines, each to the stream named, in order, and ends with 0. */
  print(lines: readonly { readonly stream: 'stdout' | 'stderr'; readonly text: string }[]): readonly string[]
  /** Prints `ready`, then `lines` lines of `lineBytes` bytes to stdout, then exits with 0. */
  flood(lines: number, lineBytes: number): readonly string[]
  /** Prints the value of this variable and ends with 0. */
  printEnv(name: string): readonly string[]
  /** Writes the text to the file at this path and ends with 0. Needed by a driver that declares `mounts`. */
  writeFile?(path: string, text: string): readonly string[]
  /** Prints the file at this path and ends with 0. Needed by a driver that declares `mounts`. */
  printFile?(path: string): readonly string[]
  /** Cannot be prepared on this node. */
  readonly missing: readonly string[]
}

/** Tells `testDriver` how to make your driver, and which commands it can run. */
export interface DriverSuite {
  /** Appears in the names of the tests. */
  readonly name: string
  /** A fresh driver; the suite closes it. */
  readonly make: () => MinimalDriver | Promise<MinimalDriver>
  /** The commands that make this driver's tasks do what the tests need. */
  readonly commands: DriverCommands
  /** Turns one of `commands` into fields of the spec, for a driver that needs an image or options. */
  readonly spec?: ((command: readonly string[]) => Partial<Assigned['spec']>) | undefined
  /**
   * The driver's size limit for one task's log. The flood test writes several times as much. Omit it if the units have no `logs`.
   * The tests that read a task's output are then left out. So are those of a graceful stop, which wait for the line `ready`.
   */
  readonly logBytesMax?: number | undefined
  /** Whether all drivers from `make` share a directory, so that logs outlive a driver. */
  readonly keepsLogs?: boolean | undefined
  /** The runtime keeps one log for both streams, so the driver reports every line as stdout. */
  readonly mergesStreams?: boolean | undefined
  /** A writable mount that outlives a task. Needed by a driver that declares `mounts`. The caller removes its data. */
  readonly mount?: Mount | undefined
}

const longMs = 60_000
const shortMs = 50
/** The exit code of a task that was killed: 128 + SIGKILL. See `UnitEnd.code`. */
const forcedCode = 137
const neverAborted = new AbortController().signal

/**
 * What every RuntimeDriver must do. Times are never asserted; a driver that hangs fails by the runner's timeout.
 * @example
 * import { test } from 'node:test' // or from 'vitest'; with tap, pass its `t`
 * import type { RuntimeDriver } from 'skein/drivers'
 * import { type DriverCommands, testDriver } from 'skein/testing'
 *
 * declare const myDriver: () => RuntimeDriver
 * declare const commands: DriverCommands // how your driver's tasks sleep, print and exit
 *
 * await testDriver({ test }, { name: 'mine', make: myDriver, commands, logBytesMax: 1024 * 1024 })
 */
export async function testDriver(runner: SuiteTest | SuiteRunner, suite: DriverSuite): Promise<void> {
  const t = suiteTestOf(runner)
  const { commands, logBytesMax = 0 } = suite
  warnOfUnknownOptions('testDriver', suite, [
    'name',
    'make',
    'commands',
    'spec',
    'logBytesMax',
    'keepsLogs',
    'mergesStreams',
    'mount',
  ])
  const withoutRemove = new WeakSet<Unit>()
  const check = (
    name: string,
    body: (t: SuiteTest, make: PrepareUnit, driver: MinimalDriver) => Promise<void>,
  ): PromiseLike<unknown> =>
    t.test(`${suite.name}: ${name}`, async (t) => {
      const driver = await suite.make()
      const units: Unit[] = []
      try {
        await body(
          t,
          async (command, more) => {
            const prepared = await driver.prepare(makeAssignment(suite, command, more), neverAborted)
            const unit = withUnitDefaults(prepared)
            units.push(unit)
            if (!prepared.remove) withoutRemove.add(unit)
            if (prepared.logs && suite.logBytesMax === undefined) t.ok(false, 'the unit has logs: give the suite `logBytesMax`')
            return unit
          },
          driver,
        )
      } finally {
        for (const unit of units) await unit.stop(0)
        for (const unit of units) await unit.remove()
        await driver.close?.()
      }
    })
  const checkOutput: typeof check = suite.logBytesMax === undefined ? async () => {} : check

  await t.test(`${suite.name}: reports its name and its resources`, async (t) => {
    const driver = await suite.make()
    t.equal(driverProblem(driver), undefined, 'a peer accepts it')
    t.ok(driver.name.length > 0, 'a name')
    if (driver.describe) {
      const { cpus, memoryBytes } = await driver.describe()
      t.ok(cpus > 0, 'at least some of a CPU')
      t.ok(memoryBytes > 0, 'at least some memory')
    }
    await driver.close?.()
  })

  await check('prepare rejects a command that cannot run, and says why', async (t, make) => {
    const error = await make(commands.missing).then(
      () => undefined,
      (error: unknown) => error,
    )
    t.ok(error instanceof Error, 'prepare rejects')
    t.ok(error instanceof Error && error.message !== '', 'the error has a message')
  })

  for (const code of [0, 1, 42]) {
    await check(`reports exit code ${code}`, async (t, make) => {
      const unit = await make(commands.exit(code))
      await unit.start(neverAborted)
      t.equal((await unit.wait()).code, code)
      t.equal((await unit.wait()).code, code, 'and again when asked again')
    })
  }

  await check('does not start what is only prepared', async (t, make) => {
    const unit = await make(commands.print([{ stream: 'stdout', text: 'too early' }]))
    await unit.stop(0)
    const end = await unit.wait()
    t.ok(end.code !== 0, 'a unit stopped before its start has not succeeded')
    t.equal((await linesOf(unit)).length, 0, 'and has written nothing')
  })

  await check('does not start after its start was cancelled', async (t, make) => {
    const unit = await make(commands.print([{ stream: 'stdout', text: 'too late' }]))
    t.equal(await succeeds(() => unit.start(AbortSignal.abort())), false, 'start must reject if its signal has aborted')
    t.equal((await linesOf(unit)).length, 0)
  })

  await check('does not start late, after it was stopped during its start', async (t, make) => {
    const [unit, unwanted] = [await make(commands.sleep), new AbortController()]
    const started = succeeds(() => unit.start(unwanted.signal))
    unwanted.abort()
    await unit.stop(0)
    const isPending = await Promise.race([started.then(() => false), setImmediate().then(() => true)])
    t.equal(
      isPending && (await started),
      false,
      'start must not succeed after stop has resolved: check its signal after each await',
    )
    t.ok(Number.isInteger((await unit.wait()).code), 'wait resolves with an exit code')
  })

  await checkOutput('stops a unit that obeys long before its grace is over', async (t, make) => {
    const unit = await running(make, commands.sleep)
    await unit.stop(longMs)
    const end = await unit.wait()
    t.ok(end.code !== forcedCode, `it was not forced, so its code is not ${forcedCode}`)
  })

  await checkOutput('forces a unit that ignores the stop signal, and says so', async (t, make) => {
    const unit = await running(make, commands.ignoreStop)
    await unit.stop(shortMs)
    const end = await unit.wait()
    t.equal(end.code, forcedCode, 'the code of a forced stop')
    t.ok(end.why, 'after a forced stop, wait() resolves with { code, why }, where `why` is any text')
  })

  if (suite.logBytesMax === undefined)
    await check('ends a unit that ignores the stop signal', async (t, make) => {
      // Without `ready`, the stop may come before the task ignores it, so any exit code is right.
      const unit = await running(make, commands.ignoreStop)
      await unit.stop(shortMs)
      t.ok(Number.isInteger((await unit.wait()).code), 'wait resolves with an exit code')
    })

  await check('may be stopped and removed any number of times, in any order', async (t, make) => {
    const unit = await running(make, commands.sleep)
    await Promise.all([unit.stop(longMs), unit.stop(longMs), unit.stop(0)])
    await unit.stop(longMs)
    await unit.remove()
    await unit.remove()
    await unit.stop(0)
    t.ok(Number.isInteger((await unit.wait()).code))
  })

  await checkOutput('gives the task the environment of its spec', async (t, make) => {
    const unit = await make(commands.printEnv('GREETING'), { env: { GREETING: 'hello from the spec' } })
    await unit.start(neverAborted)
    await unit.wait()
    t.equal((await linesOf(unit))[0]?.text, 'hello from the spec')
  })

  await checkOutput('keeps lines with stream and time, in order within a stream', async (t, make) => {
    const texts = ['one', '', 'two words', 'ünïcödé ✓', '  spaces  ']
    const printed = texts.map((text) => ({ stream: 'stdout' as const, text }))
    const unit = await make(commands.print([...printed, { stream: 'stderr', text: 'oops' }]))
    await unit.start(neverAborted)
    await unit.wait()
    const lines = await linesOf(unit)
    const isMerged = suite.mergesStreams === true
    // A merged log has no order between the streams.
    const [errors, output] = isMerged
      ? [lines.filter(({ text }) => text === 'oops'), lines.filter(({ text }) => text !== 'oops')]
      : [lines, lines]
    t.equal(textsOf(output, 'stdout'), texts.join('\n'))
    t.equal(textsOf(errors, isMerged ? 'stdout' : 'stderr'), 'oops')
    t.ok(
      lines.every(({ at }) => !Number.isNaN(at.getTime())),
      'every line has a time',
    )
    const lastTwo = textsOf(lines, 'stdout').split('\n').slice(-2).join('\n')
    t.equal(textsOf(await linesOf(unit, { tail: 2, streams: ['stdout'] }), 'stdout'), lastTwo, 'tail')
    t.equal((await linesOf(unit, { streams: ['stderr'] })).length, isMerged ? 0 : 1, 'one stream')
    t.equal((await linesOf(unit, { since: new Date(Date.now() + longMs) })).length, 0, 'since')
    t.equal((await linesOf(unit, { tail: 0 })).length, 0, 'none')
  })

  await checkOutput('keeps the lines of a unit that has ended until it is removed', async (t, make) => {
    const unit = await make(
      commands.print([
        { stream: 'stdout', text: 'first' },
        { stream: 'stdout', text: 'last' },
      ]),
    )
    await unit.start(neverAborted)
    await unit.wait()
    for (const options of [{}, { follow: true }]) t.equal(textsOf(await linesOf(unit, options), 'stdout'), 'first\nlast')
    await unit.remove()
    if (!withoutRemove.has(unit)) t.equal((await linesOf(unit)).length, 0)
  })

  await checkOutput('follows a log until the unit ends', async (t, make) => {
    const unit = await make(commands.sleep)
    const followed = linesOf(unit, { follow: true })
    await unit.start(neverAborted)
    await firstLine(unit)
    await unit.stop(longMs)
    t.equal((await followed)[0]?.text, 'ready')
  })

  await checkOutput('stops following when the reader aborts', async (t, make) => {
    const unit = await running(make, commands.sleep)
    const reader = new AbortController()
    const seen: string[] = []
    for await (const line of unit.logs({ follow: true, signal: reader.signal })) {
      seen.push(line.text)
      reader.abort()
    }
    t.equal(seen.join(), 'ready')
  })

  await checkOutput('keeps the newest lines of a flood, and no more than its bound', async (t, make) => {
    const lineBytes = 1000
    const lines = Math.ceil((logBytesMax * 4) / lineBytes)
    const unit = await make(commands.flood(lines, lineBytes))
    await unit.start(neverAborted)
    t.equal((await unit.wait()).code, 0)
    const retained = await linesOf(unit)
    const retainedBytes = sumBy(retained, ({ text }) => Buffer.byteLength(text))
    t.ok(retained.length > 0, 'some lines are kept')
    t.ok(retainedBytes <= logBytesMax, `within the bound, got ${retainedBytes} of ${logBytesMax}`)
    t.ok(retained.at(-1)?.text.length === lineBytes, 'the last line is whole')
    t.ok(retained[0]?.text !== 'ready', 'the oldest went first')
  })

  if (suite.keepsLogs === true)
    await t.test(
      `${suite.name}: keeps the lines of ended tasks for the next driver, until it is told to remove them`,
      async (t) => {
        const first = await suite.make()
        const task = makeAssignment(suite, commands.print([{ stream: 'stderr', text: 'why it ended' }]), { id: 'kept/1.1' })
        const unit = await first.prepare(task, neverAborted)
        await unit.start(neverAborted)
        await unit.wait()
        await first.close?.()
        const next = await suite.make()
        const log = (await next.kept?.())?.get(task.id)
        t.equal(log && textsOf(await all(log.logs({})), suite.mergesStreams ? 'stdout' : 'stderr'), 'why it ended')
        t.equal(log && (await all(log.logs({ follow: true, tail: 1 }))).length, 1, 'nothing more will come')
        await log?.remove()
        await next.close?.()
        const last = await suite.make()
        t.equal((await last.kept?.())?.has(task.id), false, 'it is removed for ever')
        await last.close?.()
      },
    )

  await check('does what it declares, and declares what it does', async (t, make, driver) => {
    if (driver.abilities === undefined) return void t.ok(true, 'it declares nothing')
    await checkAbilities(t, suite, make, driver)
  })

  await check('runs no other image in place of one that the cluster stores', async (t, make, driver) => {
    const { image } = makeAssignment(suite, commands.sleep).spec
    if (image === undefined || driver.abilities?.includes('remote')) return void t.ok(true, 'it gets no such image')
    // The suite's image is the namesake. Nobody can supply the stored one.
    const stored = `sha256:${'0'.repeat(64)}`
    const localImage = { name: `${image.split('@')[0]}@${stored}`, ids: {}, stored }
    const runs = await succeeds(async () => await (await make(commands.sleep, { localImage })).start(neverAborted))
    t.ok(!runs, 'prepare or start rejects if `localImage.stored` cannot be read from `host.blobs`')
  })

  await check('answers a ping while a unit runs, if it has this method', async (t, make, driver) => {
    await running(make, commands.sleep)
    t.equal(await driver.ping?.(neverAborted), undefined)
  })

  await check('runs many units side by side', async (t, make) => {
    const units = await Promise.all([3, 4, 5].map((code) => make(commands.exit(code), { id: `many.${code}` })))
    await Promise.all(units.map((unit) => unit.start(neverAborted)))
    const ends = await Promise.all(units.map((unit) => unit.wait()))
    t.equal(ends.map(({ code }) => code).join(), '3,4,5')
  })
}

/** Checks that the optional features which the driver lists in `abilities` match what it really supports. */
async function checkAbilities(t: SuiteTest, suite: DriverSuite, make: PrepareUnit, driver: MinimalDriver): Promise<void> {
  const { commands, mount } = suite
  const can = (ability: DriverAbility): boolean => driver.abilities?.includes(ability) === true
  const specOf = (command: readonly string[]): Assigned['spec'] => makeAssignment(suite, command).spec
  t.equal(driver.abilities?.filter((ability) => !driverAbilities.includes(ability)).join(), '', 'it declares no unknown ability')
  // A driver whose tasks end with their peer may have the method too, to clean up after them.
  if (can('recover')) t.ok(driver.recover, 'recover: the driver has this method')
  const spec = specOf(commands.sleep)
  t.equal(spec.image !== undefined, can('images'), "images: declared if the suite's `spec` gives its tasks an image")
  if (can('networks')) t.ok(can('images'), 'networks: only containers join them, so it declares images too')

  const unit = await running(make, commands.sleep)
  if (hasOwnAddress(spec)) t.ok(unit.host ?? unit.forwardedPorts, 'images: a container has an address')
  t.equal(unit.exec !== undefined, can('exec'), 'exec: declared if a unit has this method')
  if (unit.exec) t.equal(await unit.exec(specOf(commands.exit(3)).command, { signal: neverAborted }), 3, 'exec: the exit code')
  t.equal(unit.stats !== undefined, can('stats'), 'stats: declared if a unit has this method')
  if (unit.stats) t.ok((await unit.stats(neverAborted)).memoryBytes >= 0, 'stats: a measurement')

  // On a host where it cannot enforce a limit, a driver that declares limits rejects the task.
  const limits = (await driver.describe?.())?.limits
  const limited = () => make(commands.sleep, { limit: { cpuNanos: 5e8, memoryBytes: 2 ** 28 } })
  const keepsLimits = limits === 'enforced' || (can('limits') && !(await succeeds(limited)))
  t.equal(keepsLimits, can('limits'), 'limits: declared if describe() reports that they are enforced')

  if (!can('mounts')) return
  if (mount === undefined || commands.writeFile === undefined || commands.printFile === undefined)
    return void t.ok(false, 'mounts: give the suite `mount`, `commands.writeFile` and `commands.printFile`')
  const path = `${mount.target}/note`
  let printed = ''
  for (const command of [commands.writeFile(path, 'kept'), commands.printFile(path)]) {
    const user = await make(command, { mounts: [mount] })
    await user.start(neverAborted)
    t.equal((await user.wait()).code, 0, 'mounts: a task writes a file, and a later task finds it')
    printed = textsOf(await linesOf(user), 'stdout')
    await user.remove()
  }
  if (suite.logBytesMax !== undefined) t.equal(printed, 'kept', 'mounts: a task reads what an earlier task wrote')
}

type SpecOverrides = Partial<Assigned['spec']> & { readonly id?: string }
type PrepareUnit = (command: readonly string[], more?: SpecOverrides) => Promise<Unit>

let taskCount = 0

function makeAssignment(suite: DriverSuite, command: readonly string[], { id, ...more }: SpecOverrides = {}): Assigned {
  return {
    id: id ?? `suite.${++taskCount}.1`,
    service: 'suite',
    slot: '1',
    spec: {
      ...plainTask,
      driver: '',
      command,
      stopGraceMs: longMs,
      ...more,
      ...suite.spec?.(command),
      ...(more.localImage && { image: more.localImage.name }),
    },
    secrets: new Map(),
    configs: new Map(),
  }
}

async function succeeds(call: () => unknown): Promise<boolean> {
  try {
    await call()
    return true
  } catch {
    return false // any error will do
  }
}

async function running(make: PrepareUnit, command: readonly string[]): Promise<Unit> {
  const unit = await make(command)
  await unit.start(neverAborted)
  await firstLine(unit)
  return unit
}

async function firstLine(unit: Unit): Promise<UnitLogLine | undefined> {
  for await (const line of unit.logs({ follow: true })) return line
  return undefined
}

function linesOf(unit: Unit, options: LogOptions = {}): Promise<UnitLogLine[]> {
  return all(unit.logs(options))
}

async function all(log: AsyncIterable<UnitLogLine>): Promise<UnitLogLine[]> {
  const lines: UnitLogLine[] = []
  for await (const line of log) lines.push(line)
  return lines
}

function textsOf(lines: readonly UnitLogLine[], stream: UnitLogLine['stream']): string {
  return lines
    .filter((line) => line.stream === stream)
    .map(({ text }) => text)
    .join('\n')
}
