/**
 * Tests the process driver, which runs each task as a child process with its own process group. `testDriver` is the contract
 * suite that every driver must pass, and a unit is a driver's handle for one task. The file `guard` holds the id by which the
 * next start finds leftover processes.
 */
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { type DriverCommands, testDriver } from '../../../../../lib/lab/testing/driver-suite.js'
import type { LogOptions, UnitLogLine } from '../../../../../lib/model/tasks/task-io.js'
import type { Assigned, RuntimeDriver, Unit } from '../../../../../lib/runtime/drivers/driver.js'
import { processDriver } from '../../../../../lib/runtime/drivers/index.js'
import { GroupWatch, isRunning, startTimeOf } from '../../../../../lib/runtime/drivers/process/proc-table.js'
import { assigned as task } from '../task.js'

const neverAborted = new AbortController().signal
const logBytesMax = 64 * 1024

const node = process.execPath
/** These commands avoid long-lived children, so that the tests see how the shell itself handles a signal. */
const commands: DriverCommands = {
  sleep: ['sh', '-c', 'echo ready; while :; do sleep 0.05; done'],
  ignoreStop: ['sh', '-c', "trap '' TERM; echo ready; while :; do sleep 0.05; done"],
  exit: (code) => ['sh', '-c', `exit ${code}`],
  print: (lines) => [
    node,
    '-e',
    'for (const { stream, text } of JSON.parse(process.argv[1])) require("fs").writeSync(stream === "stderr" ? 2 : 1, text + "\\n")',
    JSON.stringify(lines),
  ],
  flood: (lines, lineBytes) => [
    'sh',
    '-c',
    `echo ready; i=0; line=$(printf '%0${lineBytes}d' 0); while [ $i -lt ${lines} ]; do echo $line; i=$((i+1)); done`,
  ],
  printEnv: (name) => ['sh', '-c', `echo "$${name}"`],
  missing: ['no-such-command-anywhere'],
}

t.test('in memory', (t) =>
  testDriver(t, { name: 'process', make: () => processDriver({ logBytesMax: logBytesMax / 2 }), commands, logBytesMax }),
)
t.test('on disk', (t) => {
  const dir = t.testdir()
  return testDriver(t, {
    name: 'process',
    make: () => processDriver({ dir, logBytesMax: logBytesMax / 2 }),
    commands,
    logBytesMax,
    keepsLogs: true,
  })
})

t.test('the error for a missing command says where it was searched for', async (t) => {
  const dir = t.testdir({ 'plain.txt': 'no program', folder: {} })
  const driver = processDriver()
  const rejects = async (spec: Partial<Assigned['spec']>, message: string): Promise<void> => {
    await t.rejects(driver.prepare(task(spec), neverAborted), { code: 'ERR_SKEIN_TASK_REJECTED', message }, message)
  }
  await rejects({ command: ['foo-nowhere'] }, 'command "foo-nowhere" not found on PATH')
  await rejects(
    { command: ['node app.js'] },
    'command "node app.js" not found on PATH; pass the program and each argument as separate words',
  )
  await rejects(
    { command: ['node src/app.js'], workingDir: dir },
    `command "node src/app.js" not found (looked for ${dir}/node src/app.js); pass the program and each argument as separate words`,
  )
  await rejects({ command: ['sh'], env: { PATH: dir } }, 'command "sh" not found on PATH')
  await rejects(
    { command: ['plain.txt'], env: { PATH: dir } },
    `command "plain.txt" is not executable (chmod +x ${dir}/plain.txt)`,
  )
  await rejects(
    { command: ['./plain.txt'], workingDir: dir },
    `command "./plain.txt" is not executable (chmod +x ${dir}/plain.txt)`,
  )
  await rejects({ command: ['./folder'], workingDir: dir }, `command "./folder" is a directory (${dir}/folder)`)
  await rejects({ command: ['./none'], workingDir: dir }, `command "./none" not found (looked for ${dir}/none)`)
  await rejects({ command: ['sh'], workingDir: `${dir}/gone` }, `working directory ${dir}/gone does not exist on this node`)
  await rejects({ command: ['sh'], workingDir: `${dir}/plain.txt` }, `working directory ${dir}/plain.txt is not a directory`)
  await rejects({ command: ['sh'], workingDir: 'some/where' }, 'working directory some/where is not absolute')
  await rejects({ command: [] }, 'no command: the process driver needs one')
  await rejects(
    { command: ['sh'], stopSignal: 'SIGNONE' },
    'stop signal "SIGNONE" is unknown on this node; expected a name like SIGTERM',
  )
  await driver.close?.()
})

t.test('a command is found relative to the working directory, and on the PATH of the task', async (t) => {
  const dir = t.testdir({ bin: { hello: '#!/bin/sh\necho "hello from $PWD as $0"\n' } })
  chmodSync(join(dir, 'bin/hello'), 0o755)
  t.equal((await outputOf(t, { command: ['bin/hello'], workingDir: dir }))[0], `hello from ${dir} as ${dir}/bin/hello`)
  t.match(await outputOf(t, { command: ['hello'], workingDir: dir, env: { PATH: `${dir}/bin:${process.env.PATH}` } }), [
    `hello from ${dir}`,
  ])
  t.match(await outputOf(t, { command: ['hello'], workingDir: dir, env: { PATH: 'bin' } }), [`hello from ${dir}`])
})

t.test('a task sees its own environment and a small base, nothing else of the peer', async (t) => {
  process.env.SKEIN_TEST_PRIVATE = 'of the peer'
  t.teardown(() => delete process.env.SKEIN_TEST_PRIVATE)
  const lines = await outputOf(t, { command: ['env'], env: { MINE: 'yes', HOME: '/elsewhere' } })
  // The test runner adds variables of its own to every process, one of them over several lines.
  const names = lines
    .flatMap((line) => /^([A-Za-z]\w*)=/.exec(line)?.[1] ?? [])
    .filter((name) => !name.startsWith('TAP') && name !== 'NODE_OPTIONS')
  const allowed = ['HOME', 'LANG', 'MINE', 'PATH', 'SKEIN_GUARD', 'SKEIN_SERVICE', 'SKEIN_SLOT', 'SKEIN_TASK', 'TMPDIR']
  t.same(
    names.filter((name) => !allowed.includes(name)),
    [],
  )
  for (const line of ['MINE=yes', 'HOME=/elsewhere', 'SKEIN_SERVICE=web', 'SKEIN_SLOT=3', 'SKEIN_TASK=web.3.1']) {
    t.ok(lines.includes(line), line)
  }
})

t.test('a signal that ends a task is reported as 128 + its number, with its name', async (t) => {
  const { unit } = await startTask(t, { command: ['sh', '-c', 'kill -s SEGV $$'] })
  t.same(await unit.wait(), { code: 139, why: 'killed by SIGSEGV' })
})

t.test('a task is stopped with the signal in its spec', async (t) => {
  const { unit } = await startTask(t, {
    command: ['sh', '-c', "trap 'echo got INT; exit 7' INT; echo ready; while :; do sleep 0.05; done"],
    stopSignal: 'SIGINT',
  })
  await waitForLine(unit, 'ready')
  await unit.stop(60_000)
  t.equal((await unit.wait()).code, 7)
  t.ok((await logTexts(unit)).includes('got INT'))
})

t.test('stop signals the whole group, and children get the grace period even if the first process exits at once', async (t) => {
  // SIGTERM kills the first process at once, while its child takes a moment to exit.
  const child = "trap 'sleep 0.3; echo goodbye; exit' TERM; echo ready; while :; do sleep 0.05; done"
  const { unit } = await startTask(t, { command: ['sh', '-c', 'sh -c "$1" & wait', 'sh', child] })
  await waitForLine(unit, 'ready')
  await unit.stop(60_000)
  t.ok((await logTexts(unit)).includes('goodbye'))
})

t.test('when the first process ends, the rest of its group is killed', async (t) => {
  const { unit } = await startTask(t, { command: ['sh', '-c', 'sleep 1000 & echo $!; exit 5'] })
  t.equal((await unit.wait()).code, 5)
  t.notOk(isRunning(Number((await logTexts(unit))[0])))
})

t.test(
  'a process that left the group is killed with its task',
  { skip: process.platform !== 'linux' && 'needs Linux' },
  async (t) => {
    const runAway =
      'const away = require("child_process").spawn("sleep", ["1000"], { detached: true, stdio: ["ignore", "inherit", "inherit"] }); away.unref()'
    const { unit } = await startTask(t, {
      command: [node, '-e', `${runAway}; console.log(away.pid); setInterval(() => {}, 1000)`],
    })
    const escaped = Number((await waitForLine(unit, '')).text)
    t.ok(isRunning(escaped), 'it runs in a session of its own')
    await unit.stop(60_000)
    t.notOk(isRunning(escaped))
  },
)

t.test('remove deletes the files of a task', async (t) => {
  const dir = t.testdir()
  const { unit } = await startTask(t, { command: ['echo', 'hi'] }, processDriver({ dir }))
  await unit.wait()
  t.same(readdirSync(dir).sort(), ['guard', 'task-web.3.1'])
  await unit.remove()
  t.same(readdirSync(dir), ['guard'])
})

t.test('the oldest logs of ended tasks are deleted when over the size limit, also after a restart', async (t) => {
  const dir = t.testdir()
  const endedLogsBytesMax = 50_000
  const print = async (driver: RuntimeDriver, id: string): Promise<Unit> => {
    const unit = await driver.prepare({ ...task({ command: ['sh', '-c', `printf '%020000d\\n' 0`] }), id }, neverAborted)
    await unit.start(neverAborted)
    await unit.wait()
    return unit
  }
  for (const where of [{}, { dir }]) {
    const driver = processDriver({ ...where, endedLogsBytesMax })
    const units = [await print(driver, 'web.1.1'), await print(driver, 'web.1.2'), await print(driver, 'web.1.3')]
    const [first, ...others] = await Promise.all(units.map((unit) => logTexts(unit)))
    t.match(first, [/made room for others/])
    for (const lines of others) t.equal(lines.join('').length, 20_000)
    await driver.close?.()
  }
  const next = processDriver({ dir, endedLogsBytesMax: 25_000 })
  // Loads the logs that the previous driver left on disk.
  await next.kept?.()
  while (existsSync(join(dir, 'task-web.1.2'))) await new Promise((resolve) => setImmediate(resolve))
  t.ok(existsSync(join(dir, 'task-web.1.3')), 'the newest stays')
  await next.close?.()
})

t.test('a task that runs again under the same id appends to its old log', async (t) => {
  const dir = t.testdir()
  for (const text of ['before', 'after']) {
    const driver = processDriver({ dir })
    const unit = await driver.prepare(task({ command: ['echo', text] }), neverAborted)
    await unit.start(neverAborted)
    await unit.wait()
    t.same(await logTexts(unit), text === 'before' ? ['before'] : ['before', 'after'])
    await driver.close?.()
  }
})

t.test('an id cannot lead out of the directory', async (t) => {
  const dir = t.testdir({ inside: {} })
  const driver = processDriver({ dir: join(dir, 'inside') })
  const unit = await driver.prepare({ ...task({ command: ['true'] }), id: '../../outside' }, neverAborted)
  t.same(readdirSync(dir), ['inside'])
  await unit.remove()
  await driver.close?.()
})

t.test('the next start on the same directory kills the processes that a killed peer left', async (t) => {
  const dir = t.testdir()
  const { unit } = await startTask(t, { command: ['sh', '-c', 'sleep 1000 & echo $!; wait'] }, processDriver({ dir }))
  const grandchild = Number((await waitForLine(unit, '')).text)
  const leader = pidOf(unit)
  // A record whose owner has another start time, and a second driver on the same directory, simulate a restarted peer.
  const file = join(dir, 'task-web.3.1/process.json')
  const record = JSON.parse(readFileSync(file, 'utf8')) as { owner: string }
  writeFileSync(file, JSON.stringify({ ...record, owner: record.owner.replace(/ \d+ /, ' 1 ') }))
  const next = processDriver({ dir })
  t.equal((await next.recover?.([]))?.size, 0)
  await unit.wait()
  t.notOk(isRunning(leader))
  t.notOk(isRunning(grandchild))
  await next.close?.()
})

t.test('a recorded pid that now belongs to another process is not killed', async (t) => {
  const unrelated = await startTask(t, { command: ['sleep', '1000'] })
  const pid = pidOf(unrelated.unit)
  const dir = t.testdir({
    guard: 'mark-of-an-earlier-start',
    'task-old': { 'process.json': JSON.stringify({ pid, startedAt: '1' }) },
    'task-torn': { 'process.json': '{"pid":' },
    'task-init': { 'process.json': JSON.stringify({ pid: 1, startedAt: startTimeOf(1) ?? '' }) },
  })
  const driver = processDriver({ dir })
  await driver.recover?.([])
  t.ok(isRunning(pid))
  t.same(readdirSync(dir), ['guard'])
  await driver.close?.()
})

t.test('an unusable directory is rejected with an error that names it', async (t) => {
  const dir = t.testdir({ file: 'not a directory' })
  const driver = processDriver({ dir: join(dir, 'file') })
  await t.rejects(driver.prepare(task({ command: ['true'] }), neverAborted), {
    code: 'ERR_SKEIN_DIR_UNUSABLE',
    detail: { dir: join(dir, 'file') },
  })
})

t.test('a task whose log cannot be written runs all the same', async (t) => {
  const dir = t.testdir()
  const driver = processDriver({ dir })
  const unit = await driver.prepare(task({ command: ['sh', '-c', 'echo lost; exit 3'] }), neverAborted)
  t.teardown(() => driver.close?.())
  // A directory at this path prevents creating the log file.
  mkdirSync(join(dir, 'task-web.3.1', '1.log'))
  await unit.start(neverAborted)
  t.equal((await unit.wait()).code, 3)
  t.same(await logTexts(unit), [])
})

t.test('other users cannot read task logs, even in an existing world-readable directory', async (t) => {
  const open = t.testdir({ tasks: {} })
  const modeOf = (...path: string[]): number => statSync(join(open, ...path)).mode & 0o777
  chmodSync(join(open, 'tasks'), 0o755)
  for (const name of ['tasks', 'new']) {
    const { unit } = await startTask(t, { command: ['echo', 'private'] }, processDriver({ dir: join(open, name) }))
    await unit.wait()
    t.same(await logTexts(unit), ['private'])
    t.equal(modeOf(name), name === 'new' ? 0o700 : 0o755, 'an existing directory may be shared')
    t.equal(modeOf(name, 'task-web.3.1'), 0o700, 'the directory of the task is private either way')
  }
})

t.test('a task that floods its output waits on its pipe instead of filling the memory of the peer', async (t) => {
  const floodBytes = 100 * 1024 * 1024
  const { unit } = await startTask(
    t,
    { command: ['sh', '-c', `yes 'a line of an endless flood' | head -c ${floodBytes}`] },
    processDriver({ dir: t.testdir() }),
  )
  const before = process.memoryUsage().arrayBuffers
  let peak = 0
  const watch = setInterval(() => {
    peak = Math.max(peak, process.memoryUsage().arrayBuffers - before)
  }, 1)
  t.equal((await unit.wait()).code, 0)
  clearInterval(watch)
  t.ok(peak > 0 && peak < floodBytes / 2, `at most ${peak} bytes were held`)
})

t.test('options out of range are refused', async (t) => {
  t.throws(() => processDriver({ logBytesMax: 10 }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.throws(() => processDriver({ logFilesMax: 0.5 }), { code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('a script whose interpreter is missing fails in start, not in prepare', async (t) => {
  const dir = t.testdir({ 'odd.sh': '#!/no/such/interpreter\n' })
  writeFileSync(join(dir, 'odd.sh'), '#!/no/such/interpreter\n', { mode: 0o755 })
  chmodSync(join(dir, 'odd.sh'), 0o755)
  const driver = processDriver()
  t.teardown(() => driver.close?.())
  const unit = await driver.prepare(task({ command: ['./odd.sh'], workingDir: dir }), neverAborted)
  await t.rejects(unit.start(neverAborted), { code: 'ENOENT' })
  t.equal((await unit.wait()).code, 127)
})

const onLinux = { skip: process.platform !== 'linux' && 'needs Linux' }

t.test('a variable or argument that is too long is refused by name, with the limit', onLinux, async (t) => {
  const driver = processDriver()
  t.teardown(() => driver.close?.())
  const most = 131_071
  const fits = await driver.prepare(task({ command: ['true'], env: { BIG: 'x'.repeat(most - 4) } }), neverAborted)
  await fits.start(neverAborted)
  t.equal((await fits.wait()).code, 0)
  const rejects = (spec: Partial<Assigned['spec']>, message: RegExp): Promise<unknown> =>
    t.rejects(driver.prepare(task(spec), neverAborted), { code: 'ERR_SKEIN_TASK_REJECTED', message })
  await rejects(
    { command: ['true'], env: { BIG: 'x'.repeat(most - 3) } },
    /variable BIG is 131072 bytes long; .* at most 131071 /,
  )
  await rejects({ command: ['true', 'a', 'é'.repeat(most)] }, /argument 2 of the command is 262142 bytes long/)
})

t.test('arguments that are too long together fail the start, and what is left can be removed', onLinux, async (t) => {
  const driver = processDriver({ dir: t.testdir() })
  t.teardown(() => driver.close?.())
  const unit = await driver.prepare(task({ command: ['true', ...Array<string>(70).fill('x'.repeat(100_000))] }), neverAborted)
  await t.rejects(unit.start(neverAborted), {
    code: 'E2BIG',
    message: /arguments and variables of command "true" take 7\d{6} bytes together/,
  })
  t.equal((await unit.wait()).code, 127)
  await unit.remove()
})

t.test('a program that cannot be run is explained', onLinux, async (t) => {
  const dir = t.testdir()
  const driver = processDriver()
  t.teardown(() => driver.close?.())
  const cases: readonly (readonly [content: string, message: RegExp])[] = [
    ['#!/no/such/interpreter -x\n', /is a script for \/no\/such\/interpreter, which is not on this node/],
    ['#!/bin/sh\r\necho hello\r\n', /has Windows line ends/],
    ['#!/etc/passwd\n', /is not executable|cannot be executed/],
  ]
  for (const [index, [content, message]] of cases.entries()) {
    const file = join(dir, `program-${index}`)
    writeFileSync(file, content)
    chmodSync(file, 0o755)
    const unit = await driver.prepare(task({ command: [file] }), neverAborted)
    await t.rejects(unit.start(neverAborted), { message })
  }
  for (const [index, firstLine] of ['#!/usr/bin/env sh', '#!/bin/sh -e'].entries()) {
    const file = join(dir, `windows-${index}`)
    writeFileSync(file, `${firstLine}\r\necho hello\r\n`, { mode: 0o755 })
    const unit = await driver.prepare(task({ command: [file] }), neverAborted)
    await unit.start(neverAborted)
    t.match(await unit.wait(), { why: /has Windows line ends/ }, firstLine)
  }
})

t.test('a task can open its output by path', onLinux, async (t) => {
  const lines = await outputOf(t, {
    command: ['sh', '-c', 'echo one; echo two > /dev/stdout; echo three >> /proc/self/fd/1; echo four > /dev/stderr; echo five'],
  })
  t.same([...lines].sort(), ['five', 'four', 'one', 'three', 'two'])
  t.same(
    lines.filter((line) => line !== 'four'),
    ['one', 'two', 'three', 'five'],
    'in order',
  )
})

t.test('many tasks that start at once can each open their output by path', onLinux, async (t) => {
  const driver = processDriver()
  t.teardown(() => driver.close?.())
  const ids = Array.from({ length: 40 }, (_, index) => `web.${index}.1`)
  const spec = { command: ['sh', '-c', 'echo "$SKEIN_TASK" > /dev/stdout'] }
  const units = await Promise.all(ids.map((id) => driver.prepare({ ...task(spec), id }, neverAborted)))
  await Promise.all(units.map((unit) => unit.start(neverAborted)))
  await Promise.all(units.map((unit) => unit.wait()))
  t.same((await Promise.all(units.map((unit) => logTexts(unit)))).flat(), ids)
})

t.test('no byte is lost of what a task writes right before it ends', async (t) => {
  for (let round = 0; round < 20; round++) {
    const lines = await outputOf(t, {
      command: ['sh', '-c', `head -c ${round * 10_000} /dev/zero | tr '\\0' x; echo; printf last`],
    })
    t.equal(lines.slice(0, -1).join('').length, round * 10_000)
    t.equal(lines.at(-1), 'last')
  }
})

t.test('a real-time signal that ends a task is reported like any other signal', onLinux, async (t) => {
  for (let round = 0; round < 5; round++) {
    const { unit } = await startTask(t, { command: ['sh', '-c', 'echo last words; kill -34 $$'] })
    t.same(await unit.wait(), { code: 162, why: 'killed by real-time signal 34' })
    t.same(await logTexts(unit), ['last words'])
  }
})

t.test('an empty process group is not alive', async (t) => {
  // This id is above Linux's highest possible pid.
  t.equal(await new GroupWatch(2 ** 22 + 1).isAlive(), false)
})

async function startTask(
  t: { teardown(action: () => unknown): void },
  spec: Partial<Assigned['spec']>,
  driver: RuntimeDriver = processDriver(),
): Promise<{ unit: Unit }> {
  const unit = await driver.prepare(task(spec), neverAborted)
  t.teardown(async () => {
    await unit.stop(0)
    await driver.close?.()
  })
  await unit.start(neverAborted)
  return { unit }
}

async function outputOf(t: { teardown(action: () => unknown): void }, spec: Partial<Assigned['spec']>): Promise<string[]> {
  const { unit } = await startTask(t, spec)
  await unit.wait()
  return logTexts(unit)
}

async function logTexts(unit: Unit, options: LogOptions = {}): Promise<string[]> {
  const found: string[] = []
  for await (const line of unit.logs(options)) found.push(line.text)
  return found
}

async function waitForLine(unit: Unit, start: string): Promise<UnitLogLine> {
  for await (const line of unit.logs({ follow: true })) if (line.text.startsWith(start)) return line
  throw new Error(`the task ended without a line "${start}…"`)
}

function pidOf(unit: Unit): number {
  if ('pid' in unit && typeof unit.pid === 'number') return unit.pid
  throw new Error('a started process unit has a pid')
}

t.test('a task that switched to another user is not reported as stopped, and can be stopped once permitted', async (t) => {
  const { unit } = await startTask(t, { command: commands.ignoreStop })
  await waitForLine(unit, 'ready')
  const { kill } = process
  t.teardown(() => {
    process.kill = kill
  })
  process.kill = (pid, signal) => {
    if (pid < 0 && signal !== 0) throw Object.assign(new Error('not permitted'), { code: 'EPERM' })
    return kill.call(process, pid, signal)
  }
  await t.rejects(unit.stop(0), { message: /another user/ })
  process.kill = kill
  await unit.stop(0)
  t.equal((await unit.wait()).code, 137)
})
