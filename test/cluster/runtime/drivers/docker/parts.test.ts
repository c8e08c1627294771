/**
 * Unit tests for the parts of the Docker driver that need no engine: log frames, subnet allocation, image health checks, stats,
 * secret files, options and registry errors.
 */
import { tmpdir } from 'node:os'
import { Readable } from 'node:stream'
import * as fc from 'fast-check'
import t from 'tap'
import { plainTask } from '../../../../../lib/lab/testing/plain-task.js'
import { networksOfClusterMax } from '../../../../../lib/model/traffic/network.js'
import { formatSubnet, freeSubnet, parseSubnet, type Subnet } from '../../../../../lib/model/traffic/subnet.js'
import { imageHealthOf } from '../../../../../lib/runtime/drivers/docker/create-body.js'
import { transferFailureMessage } from '../../../../../lib/runtime/drivers/docker/images/image-pull.js'
import { defaultPools, routedSubnets, subnetSize } from '../../../../../lib/runtime/drivers/docker/network/subnets.js'
import { logLinesOf, outputFrames, stampedLines } from '../../../../../lib/runtime/drivers/docker/output.js'
import { PayloadFiles } from '../../../../../lib/runtime/drivers/docker/payload-files.js'
import { statsOf } from '../../../../../lib/runtime/drivers/docker/stats.js'
import { dockerDriver } from '../../../../../lib/runtime/drivers/index.js'
import { isTmpfs } from '../../../../../lib/runtime/drivers/process/task-files.js'

const pools = defaultPools.map((pool) => parseSubnet(pool) as Subnet)

function splitIntoChunks(bytes: Buffer, size: number): Buffer[] {
  return Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) => bytes.subarray(at * size, (at + 1) * size))
}

t.test('a log keeps its text and time however the engine and the network cut it', async (t) => {
  // A frame of Docker's log stream: an 8-byte header with the stream (2 is stderr) and the length, then a timestamp and the text.
  const framed = (piece: Buffer): Buffer => {
    const frame = Buffer.concat([Buffer.of(2, 0, 0, 0, 0, 0, 0, 0), Buffer.from('2030-01-02T03:04:05.678912345Z '), piece])
    frame.writeUInt32BE(frame.length - 8, 4)
    return frame
  }
  const property = fc.property(fc.nat(12_000), fc.integer({ min: 50, max: 20_000 }), async (length, chunkBytes) => {
    const text = '✓'.repeat(length)
    const sent = Buffer.concat(splitIntoChunks(Buffer.from(`${text}\n`), 16_384).map(framed))
    const lines = []
    for await (const some of stampedLines(outputFrames(Readable.from(splitIntoChunks(sent, chunkBytes)))))
      lines.push(...logLinesOf(some))
    const isStamped = lines.every(({ stream, at }) => stream === 'stderr' && at.toISOString() === '2030-01-02T03:04:05.678Z')
    return isStamped && lines.map((line) => line.text + (line.continues ? '' : '\n')).join('') === `${text}\n`
  })
  await t.resolves(fc.assert(property, { numRuns: 40 }))
})

t.test('the default pools hold all networks of a cluster, and avoid the routes of the machine', async (t) => {
  const taken: Subnet[] = []
  for (let at = 0; at < networksOfClusterMax; at++) taken.push(freeSubnet(pools, taken, `net${at}`, subnetSize) as Subnet)
  t.equal(new Set(taken.map(formatSubnet)).size, networksOfClusterMax)
  // Lines of /proc/net/route: a default route, and 10.0.0.0/8 through tun0.
  const routes = routedSubnets(
    'eth0\t00000000\t0100A8C0\t0003\t0\t0\t0\t00000000\ntun0\t0000000A\t00000000\t0001\t0\t0\t0\t000000FF',
  )
  t.strictSame(routes.map(formatSubnet), ['10.0.0.0/8'])
  t.match(formatSubnet(freeSubnet(pools, routes, 'web', subnetSize) as Subnet), /^198\.1[89]\.\d+\.0\/22$/)
  t.equal(freeSubnet(pools, pools, 'web', subnetSize), undefined)
})

t.test("an image's health check becomes a command with times in milliseconds", async (t) => {
  t.equal(imageHealthOf({ Healthcheck: { Test: ['NONE'] } }), undefined)
  t.strictSame(imageHealthOf({ Healthcheck: { Test: ['CMD', 'a', 'b'], Timeout: 0 } }), { command: ['a', 'b'] })
  t.strictSame(imageHealthOf({ Healthcheck: { Test: ['CMD-SHELL', 'a b'], Interval: 2e9 } }), {
    command: ['/bin/sh', '-c', 'a b'],
    intervalMs: 2_000,
  })
})

t.test('stats of cgroup v2 leave out the file cache and tolerate missing parts', async (t) => {
  const stats = statsOf({
    preread: '2030-01-01T00:00:00Z',
    read: '2030-01-01T00:00:02Z',
    precpu_stats: { cpu_usage: { total_usage: 1e9 } },
    cpu_stats: { cpu_usage: { total_usage: 4e9 } },
    memory_stats: { usage: 100, stats: { inactive_file: 30 } },
    blkio_stats: { io_service_bytes_recursive: null },
  })
  t.has(stats, { cpus: 1.5, memoryBytes: 70, readBytes: 0, sentBytes: 0 })
})

t.test(
  'secrets are refused where there is no tmpfs',
  { skip: isTmpfs(tmpdir()) && 'the temporary directory is a tmpfs' },
  async (t) => {
    const task = {
      id: 'a.1.1',
      service: 'a',
      slot: '1',
      spec: plainTask,
      secrets: new Map([['key', Buffer.of(1)]]),
      configs: new Map(),
    }
    await t.rejects(new PayloadFiles(tmpdir(), 'node').write(task), /never written to disk/)
  },
)

t.test('an invalid option is rejected with an error that names it', async (t) => {
  for (const [option, value] of Object.entries({
    sockit: '/a',
    socket: 'tcp://127.0.0.1:1',
    addressPools: ['10.0.0.0/24'],
    allowPrivileged: 'no',
    logBytesMax: 1,
  }))
    t.throws(() => dockerDriver({ socket: '/unused', [option]: value }), { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option } })
})

t.test("registry errors from containerd's image store come with advice, and hide the password", async (t) => {
  const login = { username: 'robot', password: 'the-password' }
  const denied = transferFailureMessage(new Error('error from registry: denied the-password'), 'ghcr.io', login)
  t.match(denied, /^access denied by ghcr.io .*skein registry login.*\(error from registry: denied \*\*\*\)$/)
  for (const text of ['error from registry: You have reached your unauthenticated pull rate limit.', 'toomanyrequests: wait'])
    t.match(transferFailureMessage(new Error(text), 'docker.io', undefined), /^the rate limit .*skein registry login docker.io/)
})
