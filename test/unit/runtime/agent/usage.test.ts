/**
 * Tests how a node measures the load of its services. It reads a Prometheus gauge from a task, sums CPU and memory over tasks,
 * and publishes one row per service through gossip. The node's `meter` row states how often it reports.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import * as fc from 'fast-check'
import t from 'tap'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { noTraffic, type UsageRow } from '../../../../lib/model/tasks/usage.js'
import { gaugeIn } from '../../../../lib/runtime/agent/usage/gauge-text.js'
import { readGauge } from '../../../../lib/runtime/agent/usage/read-gauge.js'
import { type MeteredTask, TaskMeter } from '../../../../lib/runtime/agent/usage/task-meter.js'
import { rowsAtOnceMax, UsageWriter } from '../../../../lib/runtime/agent/usage/usage-writer.js'
import type { UnitUsage } from '../../../../lib/runtime/drivers/index.js'

const seeded = { seed: 41, numRuns: Number(process.env.SKEIN_RUNS ?? 200) }

t.test('a gauge is the sum of its series, or has a named fault', async (t) => {
  const missing = { fault: 'the response has no series of that name' }
  const noNumber = (word: string) => ({ fault: `its value "${word}" is not a number` })
  for (const [text, expected] of [
    ['# HELP jobs waiting jobs\n# TYPE jobs gauge\njobs 3\n', { value: 3 }],
    ['jobs 0', { value: 0 }],
    ['  jobs\t-1.5e1 1700000000000\r\n', { value: -15 }],
    ['jobs{q="a} 9 \\" b"} 1\njobs { q="\\\\" } 2 # {trace="x"} 7\n# EOF\n', { value: 3 }],
    ['jobs_total 3\nold_jobs 4\nother{name="jobs"} 5\n# jobs 6', missing],
    ['<html>jobs 3</html>', missing],
    ['', missing],
    ['jobs NaN', noNumber('NaN')],
    ['jobs 1\njobs{a="b"} +Inf', noNumber('+Inf')],
    ['jobs 0x10', noNumber('0x10')],
    ['jobs', noNumber('')],
    ['jobs{a="b 3', noNumber('')],
    ['jobs 1e999', { fault: 'its value is too large' }],
  ] as const)
    t.strictSame(gaugeIn(text, 'jobs'), expected, text)
})

t.test('no label and no other line changes a gauge', async (t) => {
  const quoted = (text: string): string => `"${text.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`
  const label = fc.string({ unit: fc.constantFrom(...'"\\{} ,=#\n1', 'jobs') })
  const series = fc.record({ name: fc.constantFrom('jobs', 'jobs_total', 'a_jobs', '# jobs'), label, value: fc.integer() })
  const isRight = fc.property(fc.array(series), (all) => {
    const text = ['jobs 0', ...all.map(({ name, label, value }) => `${name}{a=${quoted(label)}} ${value}`)].join('\n')
    const gauge = gaugeIn(text, 'jobs')
    return 'value' in gauge && gauge.value === all.reduce((sum, { name, value }) => sum + (name === 'jobs' ? value : 0), 0)
  })
  await t.resolves(fc.assert(isRight, seeded))
})

t.test('any text gives a finite value or a short fault', async (t) => {
  const noise = fc.string({ unit: fc.constantFrom(...'"\\{} \t\r\n\0.e-+19é', 'jobs', '\njobs ', 'Inf'), maxLength: 60 })
  const isSane = (text: string): boolean => {
    const gauge = gaugeIn(text, 'jobs')
    return 'value' in gauge ? Number.isFinite(gauge.value) : gauge.fault.length < 500
  }
  await t.resolves(fc.assert(fc.property(noise, isSane), seeded))
  for (const piece of ['jobs', 'jobs{"', '1', ' ', 'x jobs\n'])
    t.ok(isSane(`jobs ${piece.repeat(2 ** 20 / piece.length)}`), piece)
})

t.test('a task that answers wrongly, endlessly or never has a fault that names the gauge', async (t) => {
  const server = createServer(({ url }, response) => {
    const flood = (): unknown => response.write(Buffer.alloc(65_536, '#'), (error) => error ?? flood())
    if (url === '/moved') response.writeHead(302, { location: '/' }).end()
    else if (url === '/flood') flood()
    else if (url === '/drip') response.write('jobs 1')
    else if (url === '/cut') response.write('jobs 1', () => response.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  const faultAt = async (path: string, target = { unit: {}, spec: {} }) =>
    (await readGauge({ name: 'jobs', path, port }, target as never)).metricFault
  t.equal(await faultAt('/moved'), 'gauge jobs at /moved: the task returned status 302')
  t.match(await faultAt('/flood'), 'larger than 1 MiB')
  t.match(await faultAt('/cut'), /^gauge jobs at \/cut: /)
  t.match(await Promise.all([faultAt('/drip'), faultAt('/silent')]), [/no response within/, /no response within/])
  const forwarded = { unit: { host: '127.0.0.1', forwardedPorts: {} }, spec: { image: 'app' } }
  t.match(await faultAt('/moved', forwarded), 'only declared ports', 'a container cannot name a port of its node')
})

t.test('ready and unready tasks are summed separately, and figures that a driver cannot supply are absent', async (t) => {
  const clock = new ManualClock()
  const taskOf = (id: string, state: string, usage?: () => Promise<UnitUsage>): MeteredTask =>
    ({ task: { service: id[0] }, report: { id, state, message: '' }, unit: { usage }, isStopping: false }) as never
  const halfCpuUsage = async () => ({ cpuSeconds: clock.now() / 2_000, memoryBytes: 100 })
  let stuck = false
  // An id's letter is its service. The driver of `b` reports no usage, that of `c` fails, that of `d` returns invalid figures,
  // and that of `e` later hangs.
  const runners = [
    taskOf('a1', 'running', halfCpuUsage),
    taskOf('a2', 'running', halfCpuUsage),
    taskOf('a3', 'starting', halfCpuUsage),
    taskOf('a4', 'failed', halfCpuUsage),
    taskOf('b1', 'running'),
    taskOf('c1', 'running', () => Promise.reject(new Error('gone'))),
    taskOf('d1', 'running', async () => ({ cpuSeconds: 1e6 - clock.now(), memoryBytes: Number.NaN })),
    taskOf('e1', 'running', () => (stuck ? new Promise(() => undefined) : halfCpuUsage())),
  ]
  const meter = new TaskMeter({ clock, runners: () => runners, gaugeOf: () => undefined })
  await meter.measure()
  t.strictSame(meter.rows().get('e'), { memoryBytes: { total: 100, tasks: 1 } }, 'one reading gives no rate')
  clock.advance(2_000)
  await meter.measure()
  t.strictSame([...meter.rows().keys()], ['a', 'e'])
  t.strictSame(meter.rows().get('a'), {
    cpus: { total: 1, tasks: 2 },
    memoryBytes: { total: 200, tasks: 2 },
    unready: { cpus: 0.5, memoryBytes: 100 },
  })
  stuck = true
  void meter.measure()
  clock.advance(200_000)
  await meter.measure()
  t.strictSame(meter.tasks(new Set(['e'])), [{ id: 'e1' }], 'a driver that hangs loses its figures')
})

/** Returns a function that passes usage rows to a `UsageWriter` and lists what that publishes. A leading `-` marks a deletion. */
function writer() {
  const writes: string[] = []
  const own = new UsageWriter({
    rows: { set: (service) => writes.push(service), delete: (service) => writes.push(`-${service}`) },
    meters: { set: (_, { periodMs }) => writes.push(`meter ${periodMs}`) },
  })
  return (nowMs: number, rows: Readonly<Record<string, UsageRow>>): string[] => {
    own.write(new Map(Object.entries(rows)), false, nowMs)
    return writes.splice(0)
  }
}

const rowWithCpus = (cpus: number, tasks = 1): UsageRow => ({ cpus: { total: cpus, tasks } })
const rowWithRate = (requestsPerSecond: number): UsageRow => ({ traffic: { ...noTraffic, requestsPerSecond } })

t.test('a row is written when its values change, and an idle node writes almost nothing', async (t) => {
  const write = writer()
  // A row is published at once if it is new, its task count changes, or a value changes by over 5%. Smaller changes are published
  // every 30 s. The meter row confirms that the rows are current: every 2 s with requests, every 30 s without, and only once if
  // there are no rows. For a small value, the 5% are taken of a floor, such as 0.15 CPUs.
  for (const [nowMs, rows, expected, title] of [
    [0, {}, ['meter undefined'], 'a node says once that it measures'],
    [600_000, {}, [], 'and then nothing'],
    [602_000, { a: rowWithCpus(0) }, ['a', 'meter 30000'], 'a new row'],
    [604_000, { a: rowWithCpus(0.005) }, [], 'a tiny change in CPU use is not published at once'],
    [632_000, { a: rowWithCpus(0.005) }, ['a', 'meter 30000'], 'it is published after 30 s'],
    [634_000, { a: rowWithCpus(0.005, 2) }, ['a'], 'another task'],
    [635_000, { a: rowWithRate(100) }, ['a', 'meter 2000'], 'requests'],
    [636_000, { a: rowWithRate(103) }, [], 'steady requests'],
    [637_000, { a: rowWithRate(106) }, ['a', 'meter 2000'], 'small steps add up'],
    [638_000, {}, ['-a', 'meter undefined'], 'the row of a service that is gone is deleted'],
  ] as const)
    t.strictSame(write(nowMs, rows), expected, title)
})

t.test('among many changes the largest goes first, and all follow', async (t) => {
  const write = writer()
  const many = (rate: number) => Object.fromEntries(Array.from({ length: 250 }, (_, index) => [`s${index}`, rowWithRate(rate)]))
  const rowsOf = (writes: readonly string[]) => writes.filter((each) => each.startsWith('s'))
  t.equal(new Set([0, 1, 2].flatMap((second) => rowsOf(write(second * 1_000, many(10))))).size, 250)
  const next = rowsOf(write(3_000, { ...many(11), s249: rowWithRate(30) }))
  t.strictSame([next[0], next.length], ['s249', rowsAtOnceMax])
})
