/**
 * Tests the rules by which a node protects Docker's disk from filling up. A writer is a tenant's container, its sources are the
 * volumes and paths that it can write, and a filler is a writer that is filling the disk and must be stopped. `taken` is each
 * source's recent growth. `pausesAfter` turns the durations of size measurements into pauses between them.
 */
import t from 'tap'
import { writtenBytesOf } from '../../../../../lib/runtime/drivers/docker/container-usage.js'
import { blameAmong, pausesAfter } from '../../../../../lib/runtime/drivers/docker/disk/rules.js'
import { WriterDetector } from '../../../../../lib/runtime/drivers/docker/disk/writer-detector.js'

const mebibyte = 1024 ** 2

t.test('measuring takes under 1% of the time, and a huge volume does not make the sizes of small ones stale', async (t) => {
  for (const costs of [[5], [60_000], [3_000, 5, 5], new Array<number>(500).fill(4)])
    t.ok(pausesAfter(costs).reduce((share, pauseMs, at) => share + (costs[at] ?? 0) / pauseMs, 0) < 0.007)
  t.ok((pausesAfter([5, 3_000])[0] ?? 0) < 20_000)
})

t.test('only containers that are filling a nearly full disk are stopped', async (t) => {
  const writers = ['a', 'b', 'new'].map((name) => ({ name, sources: [name] }))
  const sample = (atMs: number, free: number, sizes: Readonly<Record<string, number>>) => ({
    atMs,
    freeBytes: free * mebibyte,
    totalBytes: 100_000 * mebibyte,
    sizes: new Map(Object.entries(sizes).map(([name, size]) => [name, size * mebibyte])),
  })
  // Writers are blamed only if their growth explains a third of the lost space. One is stopped if the free space expected in 2 s
  // is below both 512 MiB and its own recent growth.
  //
  // Columns: name, free MiB before and after, elapsed ms, the sources' new sizes in MiB, and the expected fillers.
  const cases: readonly [what: string, from: number, to: number, ms: number, Record<string, number>, readonly string[]][] = [
    ['a writer beside a large database', 600, 500, 60_000, { a: 95, b: 9_005 }, ['a']],
    ['two writers', 600, 500, 60_000, { a: 50, b: 9_050 }, ['a', 'b']],
    ['the host fills it', 600, 100, 60_000, { a: 5, b: 9_005 }, []],
    ['room is left', 900, 700, 60_000, { a: 200 }, []],
    ['a fast writer', 900, 700, 200, { a: 200 }, ['a']],
    ['a fast writer with much room', 4_000, 2_000, 200, { a: 2_000 }, []],
    ['room returns', 100, 200, 200, { a: 50 }, []],
    ['a first measurement is no growth', 600, 500, 200, { new: 5_000 }, []],
  ]
  const taken = new Map(writers.map(({ name }) => [name, 1_000 * mebibyte]))
  for (const [what, from, to, ms, sizes, expected] of cases)
    t.same(
      blameAmong(writers, sample(0, from, { a: 0, b: 9_000 }), sample(ms, to, sizes), taken).fillers.map(({ name }) => name),
      expected,
      what,
    )

  // `a` takes 1,500 MiB at once and is stopped. `b` then grows slowly, and is stopped only once it has taken more than is left.
  const stops: string[] = []
  let [last, blame] = [sample(0, 2_000, { a: 0, b: 0 }), blameAmong(writers, sample(0, 0, {}), sample(0, 0, {}), taken)]
  for (const [at, b] of [0, 60, 120, 180, 240, 300].entries()) {
    const now = sample(60_000 * (at + 1), 500 - b, { a: 1_500, b })
    blame = blameAmong(writers, last, now, blame.taken)
    stops.push(blame.fillers.map(({ name }) => name).join())
    last = now
  }
  t.same(stops, ['a', '', '', '', '', 'b'], 'after a filler, a database may take half of the rest')
})

t.test('a container that only mounts a growing volume is spared, if another explains the growth', async (t) => {
  const bystanders = new WriterDetector()
  const sharer = (name: string, bytes?: number) => ({
    container: name,
    task: { service: name },
    sources: ['files'],
    writtenBytes: () => bytes && bytes * mebibyte,
  })
  // Reports the shared volume's size and each container's total writes, in MiB. Returns the containers that are cleared of the
  // growth: they wrote under a tenth of it, and another explains it. An earlier or ended writer explains one further change.
  const spared = (size: number, written: Readonly<Record<string, number | undefined>>) => {
    const all = Object.entries(written).map(([name, bytes]) => sharer(name, bytes))
    bystanders.update(new Map([['files', size * mebibyte]]), all)
    return all.filter((each) => bystanders.has('files', each)).map(({ container }) => container)
  }
  t.same(spared(100, { web: 1, up: 100 }), ['web'])
  t.same(spared(120, { web: 1, up: 100 }), ['web'], 'the size lags behind the counter')
  t.same(spared(120.01, { web: 1, up: 100 }), ['web'], 'a flush adds some blocks')
  t.same(spared(200, { web: 50, up: 150 }), [], 'both write')
  t.same(spared(300, { web: 50, up: 150 }), [], 'no counter has seen the write')
  t.same(spared(400, { web: undefined, up: 250 }), [], 'a counter cannot be read')
  bystanders.ended(sharer('up'))
  t.same(spared(500, { web: 0 }), ['web'], 'the last writes of a task that has ended')
  bystanders.ended(sharer('up'))
  t.same(spared(600, { web: 0 }), [], 'tasks that keep ending shield nobody')
})

t.test('a cgroup of version 2 counts flushed and dirty bytes', async (t) => {
  const files: Record<string, string> = {
    '/proc/7/cgroup': '0::/docker-abc.scope\n',
    '/sys/fs/cgroup/docker-abc.scope/io.stat': '8:0 rbytes=9000 wbytes=100 rios=1\n253:0 rbytes=9000 wbytes=100 rios=1\n',
    '/sys/fs/cgroup/docker-abc.scope/memory.stat': 'file 9000\nshmem 3\nfile_dirty 20\nshmem_thp 0\n',
  }
  t.same(
    [7, 8].map((pid) => writtenBytesOf('abc', pid, (path) => files[path])),
    [123, undefined],
  )
})
