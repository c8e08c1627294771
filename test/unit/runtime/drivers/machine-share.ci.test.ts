/**
 * Tests how a node works out its share of the host's CPUs and memory from its cgroup limits. Each case has fake /proc and cgroup
 * `files`, and `share` holds the expected figures that differ from the whole host's.
 */
import t from 'tap'
import { freeMemoryGauge, hostShare, limitedShare } from '../../../../lib/runtime/drivers/host-share.js'

const MiB = 1024 ** 2
const machine = { cpus: 8, memoryBytes: 16_000 * MiB, memoryFreeBytes: 9_000 * MiB }
const mounts = (lines: readonly string[]): string => lines.map((line, index) => `${30 + index} 24 0:${index} ${line}`).join('\n')
const version2 = mounts(['/ /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw'])

const cases: readonly {
  readonly name: string
  readonly files: Readonly<Record<string, string>>
  readonly share: Partial<typeof machine>
}[] = [
  { name: 'no control groups', files: {}, share: {} },
  {
    name: 'a set of processors',
    files: { '/proc/self/status': 'Name:\tnode\nCpus_allowed:\t11f\nCpus_allowed_list:\t0-3,8\n' },
    share: { cpus: 5 },
  },
  {
    name: 'version 2 in a container that sees its own group as the root',
    files: {
      '/proc/self/cgroup': '0::/\n',
      '/proc/self/mountinfo': version2,
      '/sys/fs/cgroup/memory.max': `${512 * MiB}\n`,
      '/sys/fs/cgroup/memory.current': `${300 * MiB}\n`,
      '/sys/fs/cgroup/memory.stat': `anon 1\ninactive_file ${100 * MiB}\n`,
      '/sys/fs/cgroup/cpu.max': '50000 100000\n',
    },
    share: { cpus: 0.5, memoryBytes: 512 * MiB, memoryFreeBytes: 312 * MiB },
  },
  {
    name: 'version 2 without limits',
    files: {
      '/proc/self/cgroup': '0::/system.slice/app.service\n',
      '/proc/self/mountinfo': version2,
      '/sys/fs/cgroup/system.slice/app.service/memory.max': 'max\n',
      '/sys/fs/cgroup/system.slice/app.service/memory.high': 'max\n',
      '/sys/fs/cgroup/system.slice/app.service/cpu.max': 'max 100000\n',
    },
    share: {},
  },
  {
    name: 'a systemd service below a slice with a lower limit',
    files: {
      '/proc/self/cgroup': '0::/system.slice/app.service\n',
      '/proc/self/mountinfo': version2,
      '/sys/fs/cgroup/system.slice/app.service/memory.high': `${900 * MiB}\n`,
      '/sys/fs/cgroup/system.slice/memory.max': `${700 * MiB}\n`,
      '/sys/fs/cgroup/system.slice/app.service/cpu.max': '400000 100000\n',
    },
    share: { cpus: 4, memoryBytes: 700 * MiB, memoryFreeBytes: 700 * MiB },
  },
  {
    name: 'version 1 in a container whose paths are those of the machine',
    files: {
      '/proc/self/cgroup': '5:memory:/docker/abc\n3:cpu,cpuacct:/docker/abc\n1:name=systemd:/docker/abc\n0::/\n',
      '/proc/self/mountinfo': mounts([
        '/docker/abc /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory',
        '/docker/abc /sys/fs/cgroup/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct',
      ]),
      '/sys/fs/cgroup/memory/memory.limit_in_bytes': `${256 * MiB}\n`,
      '/sys/fs/cgroup/memory/memory.usage_in_bytes': `${300 * MiB}\n`,
      '/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us': '150000\n',
      '/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us': '100000\n',
    },
    share: { cpus: 1.5, memoryBytes: 256 * MiB, memoryFreeBytes: 0 },
  },
  {
    name: 'version 1 without limits',
    files: {
      '/proc/self/cgroup': '5:memory:/\n3:cpu:/\n',
      '/proc/self/mountinfo': mounts(['/ /cg/memory rw - cgroup cgroup rw,memory', '/ /cg/cpu rw - cgroup cgroup rw,cpu']),
      '/cg/memory/memory.limit_in_bytes': '9223372036854771712\n',
      '/cg/cpu/cpu.cfs_quota_us': '-1\n',
      '/cg/cpu/cpu.cfs_period_us': '100000\n',
    },
    share: {},
  },
]

for (const { name, files, share } of cases) {
  t.test(`a node offers what its control groups allow: ${name}`, async (t) => {
    t.same(
      limitedShare(machine, (path) => files[path]),
      { ...machine, ...share },
    )
  })
}

t.test('this process has a non-zero share of the machine', async (t) => {
  const { cpus, memoryBytes, memoryFreeBytes } = hostShare()
  t.ok(cpus > 0 && memoryBytes > 0 && memoryFreeBytes >= 0 && memoryFreeBytes <= memoryBytes)
})

t.test('freeMemoryGauge agrees with limitedShare, and reads files again only if memory is limited', async (t) => {
  for (const { name, files, share } of cases) {
    const paths: string[] = []
    const gauge = freeMemoryGauge({ totalmem: () => machine.memoryBytes, freemem: () => machine.memoryFreeBytes }, (path) => {
      paths.push(path)
      return files[path]
    })
    gauge()
    paths.length = 0
    t.same([gauge(), paths.length > 0], [{ ...machine, ...share }.memoryFreeBytes, 'memoryBytes' in share], name)
  }
})
