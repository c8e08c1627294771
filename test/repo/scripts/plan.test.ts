/**
 * Tests how the test runner selects and schedules test files. A part is a keyword on its command line, such as `volumes`. The
 * record stores each file's wall and CPU time from earlier runs.
 */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { root } from '../../support/documents.js'
import { needsPrograms } from '../../support/programs.js'
import { createProject } from './project.js'

const load = (name: string) => import(new URL(`../../../../scripts/test/${name}.mjs`, import.meta.url).href)
const [{ namesOf, planOf }, { Record }, { inOrder, mayBegin, runTogether }, { isAmong, listed }] = await Promise.all(
  ['plan', 'record', 'schedule', 'placement'].map(load),
)

const names = [
  'cluster/features/blobs',
  'simulation/lab/sim/mutants.release',
  'simulation/lab/sim/raft',
  'system/docker-data',
  'system/volume-moves',
  'unit/features/volumes/slow.ci',
  'unit/features/volumes/volumes',
  'virtual/features/blobs.smoke',
]

t.test('suites, parts and paths select their files', async (t) => {
  const [realBlobs, mutants, raft, dockerData, moves, slow, volumes, virtualBlobs] = names
  // Each row has a command line and the files that it selects. A file's folder and suffix decide its suite, and the default suite
  // is `main`. A part matches whole words of a path, ignoring case and plurals, and `volumes` also has the alias `docker-data`.
  // Files of the `release` suite match a part only if no others do.
  for (const [line, expected] of [
    ['--times', [volumes, virtualBlobs]],
    ['--suite quick', [volumes]],
    ['--suite process', [realBlobs, raft, slow]],
    ['--suite release', [mutants]],
    ['volumes', [dockerData, moves, slow, volumes]],
    ['Volume lab', [raft, dockerData, moves, slow, volumes]],
    ['--suite system volumes', [dockerData, moves]],
    ['blobs', [realBlobs, virtualBlobs]],
    ['raft', [raft]],
    ['mutants', [mutants]],
    ['cluster/features/blobs', [realBlobs]],
    ['features/blobs', [realBlobs, virtualBlobs]],
    ['simulation/lab/sim/mutants', [mutants]],
    ['./test/virtual/', [virtualBlobs]],
    [`test/${mutants}.test.ts dist/test/${raft}.test.js`, [mutants, raft]],
  ] as const)
    t.strictSame(planOf(line.split(' '), names).names, expected, line)
  t.throws(() => planOf(['--suite', 'system', 'blobs'], names), /No test matches/)
  for (const part of ['volums', 'vol', 'smoke', '', '.*', 'test/gone.test.ts'])
    t.throws(() => planOf(['blobs', part], names), /No test matches/, part)
})

const all: string[] = namesOf(readdirSync(join(root, 'test'), { recursive: true }))

t.test('`npm test` covers every feature, and a real cluster that loses its leader', async (t) => {
  const main: string[] = planOf([], all).names
  const sources = main.map((name) => readFileSync(join(root, 'test', `${name}.test.ts`), 'utf8')).join()
  const features = readdirSync(join(root, 'lib', 'features')).filter((name) => !name.endsWith('.ts'))
  t.strictSame(
    features.filter((name) => !sources.includes(`lib/features/${name}/`)),
    [],
  )
  t.ok(main.includes('cluster/peer/leader-change.smoke'))
})

t.test('every file belongs to exactly one of the suites', async (t) => {
  const suites = ['main', 'process', 'system', 'prose', 'release']
  t.strictSame(suites.flatMap((suite) => planOf(['--suite', suite], all).names).sort(), all)
})

t.test('a test file outside every suite fails the run', needsPrograms('git'), async (t) => {
  for (const path of ['a.test.ts', 'raft/a.test.ts', 'support/a.test.ts', 'unit/a.relase.test.ts', 'system/a.smoke.test.ts'])
    t.throws(() => namesOf([path]), new RegExp(`^test/${path} is in no suite`))
  for (const path of ['unit/a.test.js', 'unit/a.spec.ts', 'unit/a.test.release.ts'])
    t.throws(() => namesOf([path]), /ends in \.test\.ts/, path)
  t.strictSame(namesOf(['data/app/a.test.js', 'unit/helper.ts', 'unit\\a.test.ts']), ['unit/a'])

  const { writeTest, run } = createProject(t)
  for (const name of ['unit/a', 'raft/b']) writeTest(name, `t.test('a', async (t) => t.pass())`)
  t.match(await run('unit'), { end: 1, output: /^test\/raft\/b.test.ts is in no suite. Move it to one of unit, / })
})

t.test('the folders of each suite mirror lib/, and the lists for scheduling name existing files', async (t) => {
  // These cross all of lib/, or test something else. Most have a README.
  const others =
    /^(virtual\/callbacks|simulation\/(app-deploys|drill|model-check|pairs|task-data)|(cluster|system)\/chaos|system\/(docs|examples))\//
  const layers = readdirSync(join(root, 'lib'))
  const nested = all.filter((name) => !name.startsWith('repo/') && name.split('/').length > 2 && !others.test(name))
  t.strictSame(
    nested.filter((name) => !layers.includes(name.split('/')[1] as string)),
    [],
  )
  t.strictSame(
    listed.filter((entry: string) => !all.some((name) => isAmong([entry], name))),
    [],
  )
})

t.test('a part that matches no test fails, and lists the parts', async (t) => {
  const result = spawnSync(process.execPath, [join(root, 'scripts', 'test.mjs'), 'volums'], { encoding: 'utf8' })
  t.match(result, { status: 1, stderr: /^No test matches "volums".*\n.*raft, .*volumes, / })
})

t.test('the record prefers the newest timings, drops removed files, and lists the ten most expensive', async (t) => {
  const dir = t.testdir({ old: '9.0\t9.0\ta\n2.0\t1.0\tb\n1.0\t1.0\tgone\n', new: '4.0\t3.0\ta\ndamaged\n' })
  const record = new Record(['old', 'new', 'missing'].map((name) => join(dir, name)))
  t.strictSame(record.costOf(['a', 'b']), { wall: 6, cpu: 4 })
  for (let cpu = 1; cpu <= 12; cpu++) record.add(`f${cpu}`, { wall: 20, cpu })
  t.match(record.slowest(), /^wall.*\n20.0\t12.0\tf12\n(.*\n){8}20.0\t3.0\tf3$/)
  record.write(join(dir, 'new'), ['a', 'f1', 'never-run'])
  t.equal(readFileSync(join(dir, 'new'), 'utf8'), 'wall\tcpu\tfile\n4.0\t3.0\ta\n20.0\t1.0\tf1\n')
})

t.test('the longest jobs start first, and extra ones only while CPUs are idle', async (t) => {
  const begun: number[] = []
  const jobs = [1, 30, 5].map((wall) => ({ cost: { wall, cpu: 1 }, run: async () => begun.push(wall) }))
  await runTogether(inOrder(jobs), 2, new AbortController().signal)
  t.strictSame(begun, [30, 5, 1])
  // Columns: the job's CPU seconds in 10 s, the running jobs, the idle CPUs, and whether the job may start. Each of the two CPUs
  // always gets a job. A further job needs half of its CPU share to be idle, and the limit is three jobs for each CPU.
  for (const [cpu, running, idle, expected] of [
    [10, 1, 0, true],
    [1, 2, 0, false],
    [1, 2, 0.3, true],
    [10, 2, 0.3, false],
    [1, 6, 2, false],
  ])
    t.equal(mayBegin({ wall: 10, cpu }, { running, processors: 2, idle }), expected)
})
