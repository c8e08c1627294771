/**
 * Checks the Prometheus metrics of a real cluster with promtool, along with the alert rules and the Grafana dashboard that the
 * package ships. A duty is work that runs in one process at a time, such as a singleton.
 */

import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import t from 'tap'
import { parse } from 'yaml'
import { createCache } from '../../../../lib/features/cache/cache.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { routedMetrics } from '../../../../lib/peer/status/cluster-metrics.js'
import { volumeMetrics } from '../../../../lib/peer/status/workload-metrics.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'
import { freshDir, startPeer } from '../../../support/cluster.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { deploy } from '../../../support/reach.js'
import { selfSigned } from '../../../support/self-signed.js'
import { get } from '../../../support/web.js'

if (process.platform !== 'linux' || spawnSync('promtool', ['--version']).status !== 0) {
  t.plan(0, 'needs Linux and promtool')
  process.exit()
}
t.setTimeout(300_000)
const shipped = (path: string): string => fileURLToPath(new URL(`../../../../../${path}`, import.meta.url))
const read = (path: string): string => readFileSync(shipped(path), 'utf8')
const rules = (parse(read('monitoring/alerts.yml')) as { groups: { rules: { alert: string }[] }[] }).groups.flatMap(
  (group) => group.rules,
)

function promtool(args: readonly string[], input = ''): readonly [number | null, string] {
  const { status, stdout, stderr } = spawnSync('promtool', args, { input, encoding: 'utf8' })
  return [status, stdout + stderr]
}

const monitoring = { listen: '127.0.0.1:0' }
const [httpPort, closed] = [await freePort(), { httpPort: 0, httpsPort: 0 }]
const timing = {}
const first = await startPeer(t, {
  monitoring,
  timing,
  name: 'm1',
  dir: freshDir(t),
  ...closed,
  httpPort,
  publishAddress: '127.0.0.1',
})
const second = await startPeer(t, { monitoring, timing, ...closed, join: await first.invite('manager') })
const worker = await startPeer(t, { monitoring, timing, ...closed, join: await first.invite('worker') })
const scrape = async (peer = first) => (await fetch(`http://${peer.monitoring?.address}/metrics`)).text()

const once = { mode: { job: { completions: 1 } }, restart: { when: 'none' } } as const
await first.namespaces.create({ name: 'shop', allow: ['all'] })
await first.services.create({ name: 'good', task: { command: ['true'] }, ...once })
await first.namespace('shop').services.create({ name: 'bad', task: { command: ['false'] }, ...once })
await first.services.create({ name: 'yearly', task: { command: ['true'] }, mode: { job: {}, schedule: { cron: '0 0 1 1 *' } } })
await first.services.create({ name: 'loop', task: { command: ['false'] }, restart: { delayMs: 100, attemptsMax: 2 } })
first.singleton('a/b "c"', () => Promise.reject(new Error('the bucket is gone')))
await createQueue(first, 'mail').add('hello')
await createCache(first, 'users').set('ada', 1)
await first.secrets.create({ name: 'pem', data: selfSigned('DNS:safe.test') })
const offSite = { url: pathToFileURL(freshDir(t)).href, passphrase: 'a long passphrase' }
await first.backups.schedule(offSite)
await first.backups.run(offSite)
await deploy(first, {
  name: 'web',
  task: { command: [process.execPath, '-e', "require('http').createServer((_, r) => r.end('jobs 1')).listen(process.env.PORT)"] },
  ports: [{ name: 'http' }],
  routes: [{ host: 'web.test' }, { host: 'safe.test', tls: { secret: 'pem' } }],
  autoscale: { min: 1, max: 1, metric: { name: 'jobs', target: 5 } },
  update: { monitorMs: 0 },
})
await first.services.update('web', (spec) => ({ ...spec, task: { command: ['/no/such/program'] } }))

await t.test('the series tell a failed job, rollout, task and duty from a good one', { timeout: 200_000 }, async (t) => {
  for (const line of [
    /^skein_job_failed\{namespace="shop",service="bad"\} 1$/m,
    /^skein_job_last_success_seconds\{namespace="shop",service="bad"\} 0$/m,
    /^skein_job_last_success_seconds\{service="good"\} [1-9]\d{9}/m,
    /^skein_job_failed\{service="good"\} 0$/m,
    /^skein_service_restarts_total\{service="loop"\} 2$/m,
    /^skein_service_restarts_total\{service="good"\} 0$/m,
    /^skein_service_rollout_failed\{service="web"\} 1$/m,
    /^skein_service_rollout_failed\{service="good"\} 0$/m,
    /^skein_duty_failed_runs\{duty="a\/b \\"c\\""\} [1-9]/m,
    /^skein_node_info\{node="m1",role="manager",state="ready",availability="active"\} 1$/m,
  ])
    t.match(await eventually(String(line), async () => line.exec(await scrape())?.[0], 60_000), line)
})

await t.test(
  'every series named in the alert rules, the Grafana dashboard or the guide is exported',
  { timeout: 200_000 },
  async (t) => {
    const files = ['monitoring/alerts.yml', 'monitoring/grafana.json', 'docs/guides/monitoring.md', 'docs/reference/metrics.md']
    const named = new Set(files.flatMap((path) => read(path).match(/\bskein_\w+/g) ?? []))
    // This cluster has no Docker engine, so it lacks the series of volumes and of WireGuard tunnels. Other tests cover those. Their
    // names are taken from the metrics of an empty store.
    for (const name of Object.keys({ ...volumeMetrics(new Tables(), 0), ...routedMetrics(new Tables()) })) named.delete(name)
    // Only an app's own `/metrics` has this one.
    named.delete('skein_queue_metrics_up')
    await eventually(
      'all series have appeared',
      async () => {
        await get('127.0.0.1', `http://web.test:${httpPort}`)
        // The reference lists a summary by its name, which only its TYPE line has without a suffix.
        for (const name of (await scrape()).match(/^skein_\w+|(?<=^# TYPE )\w+(?= summary$)/gm) ?? []) named.delete(name)
        return named.size === 0
      },
      60_000,
    ).catch(() => undefined) // the assertion names them
    t.strictSame([...named], [])
  },
)

t.test('promtool has no complaint about the metrics of a leader, a follower or a worker', async (t) => {
  for (const peer of [first, second, worker]) t.strictSame(promtool(['check', 'metrics'], await scrape(peer)), [0, ''])
})

t.test('every alert rule has a test, and passes it', async (t) => {
  const tests = read('monitoring/alerts.test.yml')
  t.strictSame(
    rules.filter(({ alert }) => !tests.includes(`alertname: ${alert}\n`)),
    [],
  )
  t.match(promtool(['test', 'rules', shipped('monitoring/alerts.test.yml')]), [0, /SUCCESS/])
})

t.test('every query of the Grafana dashboard is valid', async (t) => {
  const { panels } = JSON.parse(read('monitoring/grafana.json')) as { panels: { targets?: { expr: string }[] }[] }
  const queries = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr.replaceAll('$__rate_interval', '1m')))
  const file = join(freshDir(t), 'board.yml')
  const asRules = queries.map((expr, index) => ({ record: `query_${index}`, expr }))
  writeFileSync(file, JSON.stringify({ groups: [{ name: 'board', rules: asRules }] }))
  t.match(promtool(['check', 'rules', file]), [0, `${queries.length} rules found`])
})
