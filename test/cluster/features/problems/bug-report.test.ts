/**
 * Tests that the bug report of `skein doctor --report` leaks no user data. Values that contain `MARKER` are planted in options,
 * secrets, specs and task output, and the report must contain none of them.
 */
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { connect, type ServiceSpec } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'
import { S3StandIn, sendS3Error } from '../../../support/s3-stand-in.js'

t.test('no planted value reaches the report, although errors, events and logs quote them', { timeout: 180_000 }, async (t) => {
  const logged: unknown[] = []
  const log = (...entry: unknown[]) => void logged.push(entry)
  const common = { logger: { debug() {}, info: log, warn: log, error: log }, httpPort: 0, httpsPort: 0 }
  const closed = `127.0.0.1:${await freePort()}`
  const m1 = await startPeer(t, {
    ...common,
    name: 'm1',
    dir: freshDir(t),
    passphrase: 'MARKER-passphrase',
    labels: { note: 'MARKER-node-label' },
    acme: {
      directory: `http://${closed}/MARKER-acme`,
      externalAccount: { keyId: 'MARKER-account', hmacKey: 'MARKER-hmac' },
      dnsCommand: ['true', 'MARKER-dns'],
    },
  })
  const keys = [
    await m1.invite('worker'),
    await m1.invite('manager'),
    (await m1.access.create({ name: 'root', role: 'admin' })).key,
  ] as const
  const w1 = await startPeer(t, { ...common, name: 'w1', join: keys[0] })

  await m1.secrets.create({ name: 'password', data: 'MARKER-secret' })
  await m1.configs.create({ name: 'settings', data: 'MARKER-config' })
  await m1.kv.put('MARKER-key', 'MARKER-value')
  await m1.registries.login({ registry: closed, username: 'MARKER-user', password: 'MARKER-registry' })
  await m1.webhook.set({ url: `http://user:MARKER-basic@${closed}/MARKER-webhook`, secret: 'MARKER-signature' })
  await t.rejects(m1.webhook.test())
  const bucket = await S3StandIn.start(t)
  bucket.accessKeyId = 'MARKER-s3-id'
  bucket.sessionToken = 'MARKER-s3-token'
  const s3 = { ...bucket.s3, secretAccessKey: 'MARKER-s3-secret', sessionToken: bucket.sessionToken }
  await m1.backups.schedule({ url: 's3://vault/MARKER-prefix', s3, passphrase: 'MARKER-backup-passphrase', cron: '* * * * * *' })
  bucket.fault = (_, response) => sendS3Error(response, 403, 'AccessDenied', '<Message>MARKER-s3-id may not write</Message>')
  await m1.secrets.create({ name: 'users', data: `MARKER-login:{SHA}${'MARKER'.padEnd(27, 'A')}=` })
  const route = {
    host: 'site.test',
    basicAuth: { secret: 'users', realm: 'MARKER-realm' },
    requestHeaders: { 'X-Key': 'MARKER-request-header' },
    responseHeaders: { 'X-Key': 'MARKER-response-header' },
  }
  const queue = createQueue<string>(w1, 'mail')
  queue.work(({ data }) => Promise.reject(new Error(data)))
  await queue.add('MARKER-job-data', { id: 'MARKER-job-id', attemptsMax: 1 })
  w1.singleton('export', () => Promise.reject(new Error('MARKER-duty')))

  const failing = (what: string) => ['sh', '-c', `echo MARKER-${what} $TOKEN $0; exit 3`, 'MARKER-argument']
  const task = { command: ['sleep', '600'], env: { TOKEN: 'MARKER-env' }, secrets: ['password'], configs: ['settings'] }
  const specs: readonly ServiceSpec[] = [
    { name: 'crash', task: { ...task, command: failing('output') }, labels: { a: 'MARKER-label' }, note: 'MARKER-note' },
    { name: 'site', task, routes: [route, { host: 'sso.test', forwardAuth: { url: `http://${closed}/MARKER-auth` } }] },
    { name: 'typo', task: { command: ['/MARKER-program'] } },
    {
      name: 'health',
      task: { ...task, health: { command: failing('health'), intervalMs: 500, retries: 1, timeoutMs: 60_000, startPeriodMs: 0 } },
    },
    { name: 'ready', task: { ...task, ready: { command: failing('ready') } } },
    { name: 'hook', task, preDeploy: { command: failing('hook') } },
    { name: 'job', task: { command: failing('run') }, mode: { job: {} } },
    { name: 'nowhere', task, placement: { constraints: ['node.labels.a==MARKER-constraint'] } },
  ]
  for (const spec of specs) await m1.services.create({ ...spec, restart: { when: 'none' } })
  // First prove that the values do appear in logs, alerts, tasks and events. Otherwise a clean report would show nothing.
  const quoted = 'output env argument program health ready hook run constraint job-data duty'.split(' ')
  await eventually('the unfiltered sources quote the values', async () => {
    const sources: unknown[] = [logged, await m1.problems(), await m1.tasks.list()]
    for await (const event of m1.events()) sources.push(event)
    const text = JSON.stringify(sources)
    const missing = quoted.filter((what) => !text.includes(`MARKER-${what}`))
    if (missing.length > 0) throw new Error(`not quoted: ${missing}`)
    return true
  })
  t.match(JSON.stringify(logged), 'MARKER-duty')
  await eventually('a backup fails', async () => (await m1.problems()).items.some(({ id }) => id === 'backup/run'))

  const file = join(freshDir(t), 'report.json')
  writeFileSync(file, 'an earlier report', { mode: 0o644 })
  const doctor = (key: string, ...args: readonly string[]) =>
    run(fakeDeps({ env: { SKEIN_CONNECT: key }, connect, clock: systemClock }), 'doctor --report', ...args)
  t.equal(await doctor(keys[0], file), 1, "a worker's token is refused")
  for (const args of [[''], [file, '--host'], [join(file, 'below')]]) t.equal(await doctor(keys[2], ...args), 2)
  t.equal(readFileSync(file, 'utf8'), 'an earlier report')
  t.equal(await doctor(keys[2], file), 0)
  t.equal(statSync(file).mode & 0o777, 0o600)
  const text = readFileSync(file, 'utf8')
  t.same(text.match(/.*marker.*/gi), null)
  for (const key of keys) t.notOk(text.includes(key.slice(key.indexOf('@') - 16, key.indexOf('@'))))
  t.match(JSON.parse(text), {
    missing: { length: 0 },
    sections: { peers: [{ name: 'm1' }, { name: 'w1', process: { node: process.versions.node } }] },
  })
  for (const expected of ['"exitCode": 3', '"duty": "export"', '"id": "webhook"', '"action": "failed"', '"session opened"'])
    t.ok(text.includes(expected), expected)
})
