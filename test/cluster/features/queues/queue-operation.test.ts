/**
 * Tests the `skein queue` commands, queue metrics, and a worker service that sleeps (scales to zero) while its queue is empty, on
 * a real peer. A dead job is one that has failed permanently.
 */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { inlineDriver } from '../../../../lib/index.js'
import { eventually, startPeer } from '../../../support/cluster.js'

async function work({ signal }: { readonly signal: AbortSignal }): Promise<void> {
  const worker = createQueue(peer, 'scaled').work(() => 'done')
  await once(signal, 'abort')
  await worker.stop()
}

const peer = await startPeer(t, { drivers: [inlineDriver({ functions: { work } })], monitoring: { listen: '127.0.0.1:0' } })
const [main, url] = [fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url)), await peer.invite('manager')]
const skein = async (line: string) =>
  (await promisify(execFile)(process.execPath, [main, ...line.split(' '), '--connect', url])).stdout
t.jobs = 2

t.test('an operator finds, retries, cancels and purges a dead job', async (t) => {
  const mail = createQueue(peer, 'mail')
  const worker = mail.work(() => Promise.reject(new Error('no such address')))
  await t.rejects((await mail.add({ to: 'ada' }, { id: 'one', attemptsMax: 1 })).result(), { code: 'ERR_SKEIN_JOB_FAILED' })
  await worker.stop()
  t.match((await peer.problems()).items.map(({ title }) => title).join(), /Queue mail has 1 dead job/)
  t.match(
    await (await fetch(`http://${peer.monitoring?.address}/metrics`)).text(),
    /^skein_queue_jobs{queue="mail",state="dead"} 1$/m,
  )
  t.match(await skein('queue ls'), /^mail( +0){5} +1 /m)
  t.match(await skein('queue jobs mail --state dead'), /^one +dead .* no such address$/m)
  t.match(JSON.parse(await skein('queue inspect mail one')), { data: { to: 'ada' }, errors: [{ message: 'no such address' }] })
  t.same(JSON.parse(await skein('queue retry mail --format json')), { name: 'mail', retried: 1 })
  await t.rejects(skein('queue cancel mail one other --force'), {
    code: 1,
    stdout: /cancelled 1 job/,
    stderr: /1 of .* unknown, or finished/,
  })
  await mail.add({ to: 'bob' }, { id: 'late', delayMs: 3_600_000 })
  await t.rejects(skein('queue promote mail late one'), { code: 1, stdout: /promoted 1 job/, stderr: /1 of .* not delayed/ })
  t.equal((await mail.get('late'))?.state, 'waiting')
  t.equal(await skein('queue purge mail --all'), 'queue mail: removed 2 jobs\n')
  await t.rejects(skein('queue retry mail'), { code: 1, stderr: /no queue named mail/ })
})

t.test('an operator lists and removes schedules, and reads progress and logs as text', async (t) => {
  const [reports, text] = [createQueue(peer, 'reports'), 'a\x1b[2J\x9b\u202e\nb']
  await reports.schedule('new-year', null, { cron: '0 8 1 1 *', timezone: 'Asia/Tokyo' })
  await reports.schedule('poll', null, { everyMs: 5_400_000, runsMax: 3 })
  await using _ = reports.work(({ progress, log }) => void [progress(text), log(text)])
  await (await reports.add(null, { id: 'one' })).result()
  const [table, job] = await Promise.all([skein('queue schedules reports'), skein('queue inspect reports one')])
  t.match(table, /^new-year +0 8 1 1 \* \(Asia\/Tokyo\) +scheduled +\d+-12-31T23:00.*\npoll +every 1h30m .* 0\/3 /m)
  t.hasStrict(JSON.parse(job), { progress: text, logs: [text] })
  t.match(job, /^[ -~\n]+$/)
  await t.rejects(skein('queue unschedule reports poll other'), {
    code: 1,
    stdout: /removed 1 schedule\n/,
    stderr: /1 of .* unknown/,
  })
})

t.test('a service without jobs sleeps, and a delayed job wakes it when it falls due', async (t) => {
  const autoscale = { min: 0, max: 2, queue: { name: 'scaled' }, downAfterMs: 1_000 }
  await peer.services.create({
    name: 'worker',
    task: { driver: 'inline', command: ['work'] },
    update: { monitorMs: 0 },
    autoscale,
  })
  await eventually('the service sleeps', async () => {
    const { asleep, running } = await peer.services.get('worker')
    return asleep && running === 0
  })
  t.equal(await (await createQueue(peer, 'scaled').add(1, { delayMs: 200 })).result(), 'done')
})

t.test('a metric counts skipped schedule occurrences, including those of removed schedules', async (t) => {
  const idle = createQueue(peer, 'idle')
  await idle.schedule('s', null, { everyMs: 1_000 })
  await eventually('it skips', async () => (await idle.schedules()).items[0]?.skipped)
  await idle.unschedule('s')
  const metrics = await (await fetch(`http://${peer.monitoring?.address}/metrics`)).text()
  t.match(metrics, /^skein_queue_schedule_skips_total{queue="idle"} [1-9]/m)
})
