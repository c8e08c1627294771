/**
 * Tests how the test runner selects and schedules test files. A part is a keyword on its command line, such as `volumes`. The
 * record stores each file's wall and CPU time from earlier runs.
 */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { root } from '../../support/documents.js'

const load = (name: string) => import(new URL(`../../../../scripts/test/${name}.mjs`, import.meta.url).href)
const [{ planOf }, { Record }, { inOrder, mayBegin, runTogether }] = await Promise.all(['plan', 'record', 'schedule'].map(load))

const names = [
  'cluster/blobs',
  'features/volumes/volumes',
  'lab/sim/mutants',
  'lab/sim/raft',
  'lab/sim/raft-more-seeds',
  'system/docker-data',
  'system/volume-moves',
  'virtual/blobs',
]

t.test('suites, parts and paths select their files', async (t) => {
  const volumes = ['features/volumes/volumes', 'system/docker-data', 'system/volume-moves']
  // Each row has a command line and the files that it selects. A suite is a fixed group of files, and the default is `main`. A
  // part matches whole words of a path, ignoring case and plurals, and `volumes` also has the alias `docker-data`. Files of the
  // `release` suite match a part only if no others do.
  for (const [line, expected] of [
    ['--times', ['features/volumes/volumes', 'virtual/blobs']],
    ['--suite quick', ['features/volumes/volumes']],
    ['--suite process --all-seeds', ['cluster/blobs', 'lab/sim/raft', 'lab/sim/raft-more-seeds']],
    ['--suite release', ['lab/sim/mutants', 'lab/sim/raft-more-seeds']],
    ['volumes', volumes],
    ['Volume features', volumes],
    ['--suite system volumes', volumes.slice(1)],
    ['blobs', ['cluster/blobs', 'virtual/blobs']],
    ['raft', ['lab/sim/raft']],
    ['mutants', ['lab/sim/mutants']],
    ['cluster/blobs', ['cluster/blobs']],
    ['./test/virtual/', ['virtual/blobs']],
    ['test/lab/sim/mutants.test.ts dist/test/lab/sim/raft.test.js', ['lab/sim/mutants', 'lab/sim/raft']],
  ] as const)
    t.strictSame(planOf(line.split(' '), names).names, expected, line)
  t.throws(() => planOf(['--suite', 'system', 'blobs'], names), /No test matches/)
  for (const part of ['volums', 'vol', '', '.*', 'test/gone.test.ts'])
    t.throws(() => planOf(['blobs', part], names), /No test matches/, part)
})

const paths = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
const all = paths.flatMap((path) => /^(.*)\.test\.ts$/.exec(path)?.[1] ?? []).sort()

t.test('`npm test` covers every feature, and a real cluster that loses its leader', async (t) => {
  const main: string[] = planOf([], all).names
  const sources = main.map((name) => readFileSync(join(root, 'test', `${name}.test.ts`), 'utf8')).join()
  const features = readdirSync(join(root, 'lib', 'features')).filter((name) => !name.endsWith('.ts'))
  t.strictSame(
    features.filter((name) => !sources.includes(`lib/features/${name}/`)),
    [],
  )
  t.ok(main.includes('cluster/leader-change'))
})

t.test('every file belongs to exactly one of the suites', async (t) => {
  const suites = ['main', 'process', 'system', 'prose', 'bench', 'release']
  t.strictSame(suites.flatMap((suite) => planOf(['--suite', suite], all).names).sort(), all)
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
