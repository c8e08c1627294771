/** Tests how the Docker and process drivers measure CPU and memory use, with fake cgroup and /proc files. */
import t from 'tap'
import { cgroupReader, containerUsage } from '../../../../../lib/runtime/drivers/docker/container-usage.js'
import { ProcessTrees } from '../../../../../lib/runtime/drivers/process/process-trees.js'

const id = 'c0ffee'.repeat(10)

t.test('a container is read from its own cgroup, of either version', async (t) => {
  const [scope, root] = [`/system.slice/docker-${id}.scope`, '/sys/fs/cgroup']
  const files: Record<string, string> = {
    '/proc/1/cgroup': `4:memory:/docker/${id}\n2:cpu,cpuacct:/docker/${id}\n0::/\n`,
    [`${root}/cpu,cpuacct/docker/${id}/cpuacct.usage`]: '1500000000\n',
    [`${root}/memory/docker/${id}/memory.usage_in_bytes`]: '100\n',
    [`${root}/memory/docker/${id}/memory.stat`]: 'inactive_file 1\ntotal_inactive_file 30\n',
    '/proc/2/cgroup': `0::${scope}/init.scope\n`,
    [`${root}${scope}/cpu.stat`]: 'usage_usec 1500000\nuser_usec 1\n',
    [`${root}${scope}/memory.current`]: '100\n',
    [`${root}${scope}/memory.stat`]: 'active_file 1\ninactive_file 30\n',
    '/proc/3/cgroup': '0::/user.slice\n',
    '/proc/4/cgroup': `0::/../docker-${id}.scope\n`,
  }
  const usageOf = (pid: number) => cgroupReader(id, pid, (path) => files[path])?.()
  for (const pid of [1, 2]) t.strictSame(usageOf(pid), { cpuSeconds: 1.5, memoryBytes: 70 })
  for (const pid of [3, 4, 5]) t.equal(usageOf(pid), undefined, 'a pid without a readable cgroup of the container gives no usage')
  delete files[`${root}${scope}/memory.current`]
  t.strictSame(usageOf(2), { cpuSeconds: 1.5 }, 'without the memory controller')
})

t.test('without cgroup files, usage comes from the engine, and missing memory stats are omitted', async (t) => {
  const engine = { read: async () => ({ cpu_stats: { cpu_usage: { total_usage: 2e9 } }, memory_stats: {} }) as never }
  t.strictSame(await containerUsage(engine, { id, pid: process.pid }, () => false)(), { cpuSeconds: 2 })
})

t.test("a task's usage covers its session and its descendants, and other processes are read only once", async (t) => {
  /** The parent and the session of each process. Each has used 1 s, and has one page. */
  const table = new Map([
    [1, [0, 1]],
    [10, [1, 10]],
    [11, [1, 10]],
    [12, [10, 12]],
    [20, [1, 20]],
  ])
  const reads: string[] = []
  const trees = new ProcessTrees({
    pids: () => [...table.keys()],
    read(path) {
      reads.push(path)
      const [parent, session] = table.get(Number.parseInt(path, 10)) ?? []
      if (path === 'self/smaps') return 'Size: 64 kB\nKernelPageSize:       16 kB\n'
      return `1 (a) b) S ${parent} 0 ${session} 0 0 0 0 0 0 0 40 30 20 10 0 0 1 0 5 0 1`
    },
  })
  // Process 10 is the task. 11 shares its session, 12 is its child, and 20 is unrelated.
  trees.add(10)
  t.strictSame(await Promise.resolve(trees.usage(10)), { cpuSeconds: 3, memoryBytes: 3 * 16_384 })
  table.set(13, [12, 13]).set(12, [1, 12]).delete(11)
  reads.length = 0
  t.strictSame([trees.usage(10)?.cpuSeconds, trees.usage(20)], [3, undefined])
  t.strictSame(reads.sort(), ['10/stat', '12/stat', '13/stat'])
})
