/**
 * Tests the validation of service modes, health checks and dependencies, cron times across daylight saving changes, and the spec
 * of a one-off job that is derived from a service.
 */
import t from 'tap'
import { nextCronMs } from '../../../../lib/model/apps/cron.js'
import { newServiceSpec } from '../../../../lib/model/spec/new-spec.js'
import { oneOffSpec } from '../../../../lib/model/spec/one-off.js'
import { dependencyCycle } from '../../../../lib/model/spec/order.js'

const minimal = { name: 'web', task: { command: ['x'] } }
const scheduled = (schedule: object): object => ({ mode: { job: {}, schedule } })
const withHealth = (health: object): object => ({ task: { command: ['x'], health } })

await t.test('bad modes, health checks and dependencies are refused with their path and the accepted form', async (t) => {
  const cases: readonly (readonly [object, string, RegExp])[] = [
    [{ mode: 'all' }, 'mode', /"global", \{ replicas \} or \{ job \}/],
    [{ mode: 'global' }, 'mode', /cannot become global/],
    [{ mode: { job: { completions: 0 } } }, 'mode.job.completions', /from 1/],
    [{ mode: { job: {}, replicas: 1 } }, 'mode.replicas', /no replicas/],
    [{ mode: { replicas: 1, schedule: { cron: '@daily' } } }, 'mode.schedule', /only a job/],
    [{ mode: { job: {} }, update: { parallelism: 1 } }, 'update', /job/],
    [scheduled({ cron: '61 * * * *' }), 'mode.schedule.cron', /five fields/],
    [scheduled({ cron: '0 0 30 2 *' }), 'mode.schedule.cron', /matches no date/],
    [scheduled({ cron: '2030-01-01T00:00:00' }), 'mode.schedule.cron', /five fields/],
    [scheduled({ cron: '@daily', timezone: 'Mars/Base' }), 'mode.schedule.timezone', /Europe\/Berlin/],
    [withHealth({}), 'task.health', /got none/],
    [withHealth({ command: ['x'], tcp: {} }), 'task.health', /got command and tcp/],
    [withHealth({ command: [] }), 'task.health.command', /a program/],
    [withHealth({ http: { path: '/' } }), 'task.health.http.port', /is missing/],
    [withHealth({ http: { path: '/\r\nHost: x', port: 1 } }), 'task.health.http.path', /path like/],
    [{ ...withHealth({ tcp: { port: 'admin' } }), ports: [{ name: 'web' }] }, 'task.health.tcp.port', /\(web\)/],
    [{ dependsOn: ['db', { service: 'db' }] }, 'dependsOn[1]', /twice/],
    [{ dependsOn: [{ service: 'db', condition: 'up' }] }, 'dependsOn[0].condition', /service_healthy/],
    [{ mode: { job: {} }, preDeploy: { command: ['x'] } }, 'preDeploy', /no rollout/],
  ]
  for (const [fields, path, message] of cases) {
    t.throws(() => newServiceSpec({ ...minimal, ...fields }, minimal), { message, detail: { path } }, path)
  }
})

await t.test('a daily schedule fires once on the days when daylight saving time starts or ends', async (t) => {
  const next = (after: string): string =>
    new Date(nextCronMs('30 2 * * *', 'Europe/Berlin', Date.parse(after))!).toISOString().slice(0, 16)
  t.equal(next('2027-03-27T12:00Z').slice(0, 10), '2027-03-28')
  t.equal(next('2027-10-30T12:00Z'), '2027-10-31T00:30')
  t.equal(next('2027-10-31T00:30Z'), '2027-11-01T01:30')
  t.equal(next('2027-10-31T01:10Z'), '2027-11-01T01:30')
})

await t.test('a cycle is named, and a diamond is not a cycle', async (t) => {
  const graph: Record<string, string[]> = { a: ['b', 'c'], b: ['d'], c: ['d'], x: ['y'], y: ['a', 'z'], z: ['x'] }
  t.equal(
    dependencyCycle('a', (name) => graph[name]),
    undefined,
  )
  t.same(
    dependencyCycle('x', (name) => graph[name]),
    ['x', 'y', 'z', 'x'],
  )
})

await t.test("a one-off job receives none of its service's traffic", async (t) => {
  const task = { image: 'app', container: { user: 'app', aliases: { default: ['web'] } }, health: { tcp: {} } }
  const job = newServiceSpec(oneOffSpec({ id: 'id', spec: { name: 'web', task, ports: [80] } }, ['migrate']))
  t.same([job.ports, job.task.container, job.task.health], [undefined, { user: 'app' }, { disabled: true }])
})

await t.test('a one-off job mounts the volume that is named after its service', async (t) => {
  const mounts = [{ type: 'volume', source: '{{.Service.Name}}-{{.Task.Slot}}', target: '/data' }] as const
  const { task } = oneOffSpec({ id: 'id', spec: { name: 'db', task: { image: 'db', mounts } } }, ['migrate'])
  t.has(task.mounts, [{ source: 'db-{{.Task.Slot}}' }])
})
