/**
 * Tests how a stack file sets a mount's backup mode, and how the leader plans a backup with it. The modes are `pause` (the
 * default: pause the writers for a snapshot), `live` (read it in use), `command` (store a command's output) and `skip`.
 *
 * `clusterOfThree` is a simulated cluster.
 * `mounting(replicas, sources)` describes a service that mounts the sources at /0, /1 and so on.
 */
import t from 'tap'
import { backupModesOf } from '../../../../../lib/control/orchestrator/volumes/backup-modes.js'
import { omissionsOf } from '../../../../../lib/features/backup/leader/left-out.js'
import {
  modeWarnings,
  pausedTasks,
  readingOf,
  savedBindings,
  skippedData,
} from '../../../../../lib/features/backup/leader/plan.js'
import { parseStack } from '../../../../../lib/features/stacks/compose/index.js'
import type { BackupMode, MountBackup } from '../../../../../lib/model/data/backup-mode.js'
import { resolveServiceSpec } from '../../../../../lib/model/spec/resolve-service.js'
import { clusterOfThree, mounting } from '../../../scheduler/data-cluster.js'

const modesOf = (modes: readonly BackupMode[]) =>
  modes.map((mode, at): MountBackup => ({ target: `/${at}`, mode, ...(mode === 'command' && { command: ['dump'] }) }))

/** Creates the services s0, s1 and so on, each from its mounts' sources and their modes. */
function clusterWith(...services: (readonly [sources: readonly string[], modes: readonly BackupMode[]])[]) {
  const { cluster } = clusterOfThree()
  for (const [at, [sources, modes]] of services.entries()) {
    cluster.service(`s${at}`, { ...mounting(1, sources), backupModes: modesOf(modes) })
    cluster.settle()
  }
  return cluster
}

const read = (backup: string) =>
  parseStack(
    `services: {db: {image: db, volumes: ["data:/data", "./up:/up", /anonymous], x-skein-backup: ${backup}}}\nvolumes: {data: }`,
    { stack: 's', dir: '/srv', env: {} },
  )

t.test('a stack file names a mount by its volume or its path, and needs no cron', async (t) => {
  const [spec] = read('{timeout: 2h, volumes: {/up: live, /own: skip, data: {command: dump, path: pg}}}').services
  t.strictSame(spec?.backupModes, [
    { target: '/data', mode: 'command', command: ['/bin/sh', '-c', 'dump'], path: 'pg', timeoutMs: 7_200_000 },
    { target: '/own', mode: 'skip' },
    { target: '/up', mode: 'live' },
  ])
  t.equal(spec?.backup, undefined)
  for (const target of ['/own', '/anonymous'])
    t.match(read(`{volumes: {${target}: live}}`).services, [{ backupModes: [{ target, mode: 'live' }] }])
  t.match(read('{cron: "@daily", volumes: {data: skip}}').services, [
    { backup: { cron: '@daily' }, backupModes: [{ mode: 'skip' }] },
  ])
})

t.test('a mode that cannot work is refused before the deploy', async (t) => {
  const cases = {
    'dat: live': /mounts no volume dat/,
    'data: command': /a map with `command`/,
    'data: {path: pg}': /expected a command/,
    'data: {command: a, path: b, file: c}': /not both/,
    'data: {command: a, path: /b}': /relative/,
    'data: {command: a, file: ../b}': /without \. or \.\./,
    'data: live, /data/: skip': /two backup modes/,
    '/data/inner: skip': /part of \/data/,
    '/var/lib/mysql: live': /x-skein-backup.volumes.*database may be corrupt/,
  }
  const problemsOf = (backup: string) => read(backup).findings.problems.map(({ path, why }) => `${path}: ${why}`)
  for (const [volumes, message] of Object.entries(cases)) t.match(problemsOf(`{volumes: {${volumes}}}`), [message], volumes)
  t.match(problemsOf('{keep: 3, volumes: {data: live}}'), [/missing `cron`.*pause the tasks.*remove `keep`$/])
  t.throws(
    () => resolveServiceSpec({ name: 'a', task: { command: ['a'] }, backupModes: modesOf(['skip']) }),
    /process driver has no volumes/,
  )
})

t.test('only the paused volumes are read together, and skipped data is reported', async (t) => {
  const { tables } = clusterWith(
    [
      ['aa', 'bb', 'cc', 'dd', 'ee'],
      ['live', 'command', 'skip', 'pause'],
    ],
    [['ff'], ['live', 'skip']],
  )
  const names = savedBindings(tables)
  // For each saved volume, the volumes that are captured at the same moment.
  t.same(
    names.map((name) => readingOf(tables, name, names).names.join()),
    ['aa', 'bb', 'dd,ee', 'dd,ee', 'ff'],
  )
  t.same(pausedTasks(tables, names), ['s0.1'])
  t.same(skippedData(tables), ['cc', '/1 of s1'])
  t.same(
    omissionsOf(tables, () => ['/1']),
    [],
  )
})

t.test('shared and nested data gets the safer mode, with a warning', async (t) => {
  // Returns the effective mode of each volume, followed by the number of warnings. The order of safety is command, pause, live,
  // skip. Nested directories share one archive, and fall back to `pause` if their modes differ.
  const outcome = (...services: Parameters<typeof clusterWith>) => {
    const { tables } = clusterWith(...services)
    const names = Array.from(tables.volumes(), ({ name }) => name)
    return [...names.map((name) => backupModesOf(tables)(name).mode), modeWarnings(tables, names).length]
  }
  t.same(outcome([['aa'], []], [['aa'], ['live']]), ['live', 0])
  t.same(outcome([['aa'], ['skip']], [['aa'], ['pause']]), ['pause', 1])
  t.same(outcome([['/a', '/a/b'], ['skip']]), ['pause', 'pause', 1])
  t.same(
    outcome([
      ['/a', '/a/b'],
      ['live', 'command'],
    ]),
    ['pause', 'pause', 1],
  )
  t.same(
    outcome([
      ['/a', '/a/b'],
      ['live', 'live'],
    ]),
    ['live', 'live', 0],
  )
})

for (const how of ['stopped', 'scaled to 0'])
  t.test(`the files of a service that is ${how} stand in for its command, unless that may dump other data`, async (t) => {
    const cluster = clusterWith(
      [['aa'], ['command']],
      [
        ['bb', 'cc'],
        ['command', 'skip'],
      ],
    )
    for (const { id, spec } of [...cluster.tables.services()])
      cluster.apply(
        how === 'stopped'
          ? { op: 'service.stop', id, by: '' }
          : { op: 'service.update', id, spec: { ...spec, mode: { replicas: 0 } } },
      )
    cluster.settle()
    // Undefined means that the files are read. The second service skips a volume, whose data its command may dump, so it still
    // needs the command.
    t.same(
      ['aa', 'bb'].map((name) => readingOf(cluster.tables, name, [name]).choice?.setting.mode),
      [undefined, 'command'],
    )
    t.match(modeWarnings(cluster.tables, ['bb', 'aa']), [/no task uses aa/])
  })

t.test('x-skein-snapshots schedules snapshots, and wins over the older key', async (t) => {
  const parse = (keys: string) =>
    parseStack(`services: {db: {image: db, volumes: ["data:/data"], ${keys}}}\nvolumes: {data: }`, {
      stack: 's',
      dir: '/srv',
      env: {},
    })
  const schedule = '{cron: "@daily", keep: 5, before: sync, timeout: 1m}'
  t.strictSame(parse(`x-skein-snapshots: ${schedule}`).services, parse(`x-skein-backup: ${schedule}`).services)
  const both = parse('x-skein-snapshots: "@daily", x-skein-backup: {volumes: {data: live}}')
  t.match([both.services, both.findings.warnings.length], [[{ backup: { cron: '@daily' }, backupModes: [{ mode: 'live' }] }], 0])
  t.match(parse('x-skein-snapshots: "@daily", x-skein-backup: "@hourly"'), {
    services: [{ backup: { cron: '@daily' } }],
    findings: { warnings: [{ why: /x-skein-snapshots/ }] },
  })
  for (const value of ['{keep: 2}', 'never', '{cron: "@daily", keep: 0}'])
    t.match(parse(`x-skein-snapshots: ${value}`).findings.problems, [{ path: /db\.x-skein-snapshots/ }], value)
})
