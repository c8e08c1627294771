/**
 * The rows for driver callbacks in the matrix that tests how skein handles bugs in an app's callbacks (see `table.ts`). A "unit"
 * is a driver's handle for one task.
 *
 * In each row, `faulty` wraps a correct callback with the mistake under test, such as throwing or never resolving. `outcomes`
 * gives the expected result for each mistake: works (the default), warns, fails, waits, or stalls (waits with a warning). `named`
 * matches a message that identifies the callback.
 */
import assert from 'node:assert/strict'
import { inlineDriver, type Peer, type RuntimeDriver } from '../../../lib/index.js'
import type { ExecOptions, InlineContext, UnitEnd } from '../../../lib/runtime/drivers/index.js'
import { pass } from '../support.js'
import { all, awaited, badResult, type Cell, cancelling, type Outcomes, type Row, whenAsync, whenThrowing } from './table.js'

type Methods = Record<string, (...args: never[]) => unknown>
type Change = (correct: Methods) => object

/**
 * A minimal driver that runs nothing, and only tracks started task ids in `running`. `ofUnit` and `ofDriver` receive the correct
 * methods, and return overrides.
 */
export function toyDriver(ofUnit: Change = () => ({}), ofDriver: Change = () => ({})) {
  const running = new Set<string>()
  function prepare({ id }: { id: string }) {
    const ended = Promise.withResolvers<UnitEnd>()
    const unit = {
      start: () => void running.add(id),
      wait: () => ended.promise,
      stop() {
        running.delete(id)
        ended.resolve({ code: 143 })
      },
      remove() {},
      logs: () => [{ stream: 'stdout', at: new Date(), text: 'hello' }],
      exec: ([code]: string[], { onOutput }: ExecOptions) =>
        Promise.resolve(onOutput?.('stdout', Buffer.from('out'))).then(() => Number(code)),
      stats: () => ({ cpus: 0, memoryBytes: 1 }),
      usage: () => ({ memoryBytes: 1 }),
      wasPausedWithin: () => false,
    }
    return { ...unit, ...ofUnit(unit) }
  }
  const driver = {
    prepare,
    describe: () => ({ cpus: 1, memoryBytes: 2 ** 30 }),
    attach() {},
    status: () => ({ runtime: 'toy 1' }),
    ping() {},
    recover: () => new Map(),
    kept: () => new Map(),
    close() {},
  }
  return { running, driver: { name: 'toy', ...driver, ...ofDriver(driver) } as unknown as RuntimeDriver }
}

export const toySpec = {
  name: 'web',
  task: { driver: 'toy', command: ['run'], stopGraceMs: 100 },
  restart: { when: 'none' },
  update: { monitorMs: 1_000 },
} as const

export async function firstTask(peer: Peer) {
  return (await peer.tasks.list()).items[0]
}

type Use = (peer: Peer, task: string, cell: Cell) => Promise<unknown>

/** Runs a task, uses it, and removes it. */
async function runLifecycle(cell: Cell, { driver, running }: ReturnType<typeof toyDriver>, use?: Use): Promise<void> {
  const peer = await cell.startPeer({ drivers: [driver] })
  await peer.services.create(toySpec, { wait: true }).catch((error: unknown) => {
    assert.equal(running.size, 0, 'a failed task has been stopped')
    throw error
  })
  assert.equal(running.size, 1)
  await use?.(peer, (await firstTask(peer))?.id ?? '', cell)
  await peer.services.remove('web', { wait: true })
  assert.equal(running.size, 0)
  await pass(6_000)
  await peer.stop()
}

function unitRow(method: string, outcomes: Outcomes, use?: Use): Row {
  return {
    covers: [`Unit.${method}`],
    named: new RegExp(`unit\\.${method}|could not ${method}`),
    outcomes,
    run(cell) {
      const toy = toyDriver((unit) => ({ [method]: cell.faulty(unit[method]) }))
      if (method !== 'stop') cell.atEnd(() => assert.equal(toy.running.size, 0))
      return runLifecycle(cell, toy, use)
    },
  }
}

function driverRow(method: string, outcomes: Outcomes): Row {
  return {
    covers: [
      `RuntimeDriver.${method}`,
      ...(['describe', 'prepare', 'recover'].includes(method) ? [`MinimalDriver.${method}`] : []),
    ],
    named: new RegExp(`driver toy: .*${method}|could not ${method}`),
    outcomes,
    run: (cell) =>
      runLifecycle(
        cell,
        toyDriver(undefined, (driver) => ({ [method]: cell.faulty(driver[method]) })),
      ),
  }
}

/**
 * The sets of outcomes: `whenThrowing` covers throws and rejections, `whenAsync` any returned promise, and `badResult` a missing
 * or mistyped result. With `awaited`, an exception fails the operation, and a hang (`never`) makes it wait. With `cancelling`, a
 * throw fails it, but a rejection only warns. `covers` names the public callbacks that a row stands for.
 */
export const driverRows: readonly Row[] = [
  unitRow('start', { ...whenThrowing('fails'), never: 'stalls' }),
  unitRow('wait', { ...whenThrowing('fails'), never: 'stalls' }),
  unitRow('stop', { ...whenThrowing('stalls'), never: 'stalls' }),
  unitRow('remove', { ...whenThrowing('warns'), never: 'warns' }),
  unitRow('logs', { ...whenThrowing('warns'), wrongType: 'warns', never: 'waits' }, (peer) => all(peer.services.logs('web'))),
  unitRow('exec', { ...awaited, ...badResult('fails') }, async (peer, task) =>
    assert.equal(await peer.tasks.exec(task, ['3']), 3),
  ),
  unitRow('stats', { ...awaited, ...badResult('fails') }, async (peer, task) =>
    assert.equal((await peer.tasks.stats(task)).memoryBytes, 1),
  ),
  unitRow('usage', whenThrowing('warns'), (_peer, _task, cell) => cell.called),
  {
    covers: ['Unit.wasPausedWithin'],
    named: /unit\.wasPausedWithin/,
    // Any truthy result means that the task is paused.
    outcomes: { ...whenThrowing('warns'), ...whenAsync('warns'), wrongType: 'waits' },
    async run({ faulty, startPeer, until }) {
      const peer = await startPeer({ drivers: [toyDriver(() => ({ wasPausedWithin: faulty(() => false) })).driver] })
      await peer.services.create({
        ...toySpec,
        task: { ...toySpec.task, health: { command: ['1'], intervalMs: 1_000, retries: 1 } },
      })
      await until(async () => (await firstTask(peer))?.observed === 'failed')
    },
  },
  driverRow('prepare', { ...awaited, ...badResult('fails') }),
  driverRow('attach', cancelling),
  driverRow('status', { ...whenThrowing('warns'), ...whenAsync('warns') }),
  driverRow('recover', { ...whenThrowing('fails'), wrongType: 'fails', never: 'stalls' }),
  driverRow('kept', { ...whenThrowing('warns'), wrongType: 'warns', never: 'stalls' }),
  {
    ...driverRow('describe', { ...whenThrowing('stalls'), wrongType: 'stalls', never: 'stalls' }),
    run: ({ faulty, startPeer }) =>
      startPeer({
        drivers: [toyDriver(undefined, ({ describe }) => ({ describe: faulty(describe), abilities: ['remote'] })).driver],
      }),
  },
  // A failed ping means that the engine is unavailable. The rollout waits, and shows the reason.
  driverRow('ping', { ...whenThrowing('waits'), never: 'waits' }),
  driverRow('close', { ...whenThrowing('warns'), never: 'warns' }),
  {
    covers: ['TaskExecOptions.onStart'],
    named: /onStart/,
    outcomes: cancelling,
    run: (cell) => runLifecycle(cell, toyDriver(), (peer, task) => peer.tasks.exec(task, ['0'], { onStart: cell.faulty() })),
  },
  {
    covers: ['ExecOptions.onOutput'],
    named: /onOutput/,
    outcomes: awaited,
    run: (cell) => runLifecycle(cell, toyDriver(), (peer, task) => peer.tasks.exec(task, ['0'], { onOutput: cell.faulty() })),
  },
  {
    covers: ['JobStreams.onOutput'],
    named: /onOutput/,
    outcomes: awaited,
    async run({ faulty, startPeer }) {
      const { driver } = toyDriver(() => ({
        attach: async ({ onOutput }: ExecOptions) => await onOutput?.('stdout', Buffer.from('out')),
        wait: () => pass(500).then(() => ({ code: 0 })),
      }))
      const peer = await startPeer({ drivers: [{ ...driver, name: 'process' }] })
      await (await peer.jobs.run({ name: 'once', task: { command: ['run'] } }, { onOutput: faulty() })).wait()
    },
  },
  {
    covers: ['InlineDriverOptions.functions'],
    named: /the function/,
    outcomes: { ...awaited, wrongType: 'fails' },
    async run({ faulty, startPeer, until }) {
      let signal: AbortSignal | undefined
      const body: (context: InlineContext) => Promise<void> = faulty()
      const run = (context: InlineContext) => {
        signal = context.signal
        return body(context)
      }
      const peer = await startPeer({ drivers: [{ ...inlineDriver({ functions: { run } }), name: 'toy' }] })
      await peer.services.create(toySpec)
      await until(async () => (await firstTask(peer))?.exitCode !== undefined)
      assert.ok(signal?.aborted)
      const task = await firstTask(peer)
      if (task?.exitCode !== 0) throw new Error(task?.why)
    },
  },
]
