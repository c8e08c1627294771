/**
 * Tests what a shell script can rely on from the CLI: exit codes, JSON output and argument passing, against a real peer.
 * `skein()` spawns the CLI, `json()` returns a command's parsed output with its exit code, and `stack()` runs a stack command on
 * the given Compose services.
 *
 * The exit codes: 2 for bad usage, 3 for a rollback, 4 for a rollout or job that failed or cannot proceed, 6 for a plan (a dry
 * run) with `--exit-code` that has changes, and 124 for a timeout.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { processDriver } from '../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../support/cluster.js'
import { files, good, json, peer, piped, services, skein, stack } from '../script-support.js'

const sleeper = (name: string, more = {}) =>
  services.create({ name, task: { command: ['sleep', '1000'] }, update: { monitorMs: 100 }, ...more }, { wait: true })

await t.test('arguments after the task command are passed on unchanged', async (t) => {
  await sleeper('box')
  const commandLine = 'x -i -type -e A=1 -q -h --help --format json --timeout 1ms -d -- --dir y'
  for (const head of ['task exec box.1 -T', 'task exec box.1 --', 'service run box -e B=1', 'service run -- box'])
    t.match(await skein(`${head} echo ${commandLine}`), { code: 0, stdout: new RegExp(`^${commandLine}\n$`) }, head)
  for (const head of ['service create -d --name words', 'service update words -d --', 'service update -d --name words'])
    t.strictSame(
      (await json(`${head} true ${head.length} ${commandLine}`)).spec.task.command.join(' '),
      `true ${head.length} ${commandLine}`,
      head,
    )
  t.strictSame(
    (await json(`run app@sha256:${'a'.repeat(64)} --name image -d echo ${commandLine}`)).spec.task.command.join(' '),
    `echo ${commandLine}`,
  )
  t.strictSame((await skein('task exec nothing.1 echo --format json')).stdout, '')
  t.equal((await skein('task exec box.1 --no-such-flag echo')).code, 2)
  await Promise.all(['words', 'image'].map((name) => services.remove(name)))
})

await t.test('piped input is passed with -i, and is never dropped silently', async (t) => {
  for (const commandLine of ['task exec -i box.1 cat', 'service run -i box cat'])
    t.strictSame(await piped('rows', commandLine), { stdout: 'rows\n', stderr: '' }, commandLine)
  for (const commandLine of ['task exec box.1 cat', 'service run box true'])
    t.match((await piped('rows', commandLine)).stderr, /stdin is not passed.*-i/, commandLine)
})

await t.test('a command that runs past --timeout is stopped', async (t) => {
  t.match(await skein('service run box --timeout 8s -- sleep 1000'), { code: 124, stderr: /box-run-\w+ is being stopped/ })
  await eventually('the job is gone', async () => !(await peer.tasks.list()).items.some(({ name }) => name.includes('-run-')))
})

await t.test('the JSON of an update shows the end of its rollout, and a plan has an exit code', async (t) => {
  t.match(await json('service update box --env-add A=1'), { code: 0, rollout: { phase: 'completed', done: 1 } })
  t.match(await json('service update box -- no-such-program'), {
    code: 3,
    error: { code: 'ERR_SKEIN_ROLLED_BACK' },
    services: [{ name: 'box', outcome: 'rolled-back', running: 1 }],
  })
  t.match(await json('rollout status box --wait'), { code: 3, services: [{ name: 'box', outcome: 'rolled-back' }] })
  const codes = ['--env-add A=1', '--env-add A=2', '--constraint-add node.labels.a==1'].map((flag) =>
    skein(`service update box --plan --exit-code ${flag}`),
  )
  t.strictSame(
    (await Promise.all(codes)).map(({ code }) => code),
    [0, 6, 4],
  )
  const nowhere = { command: 'true', deploy: { mode: 'global', placement: { constraints: ['node.labels.a==1'] } } }
  t.strictSame(
    [(await stack('plan --exit-code', 'p', { good })).code, (await stack('plan --exit-code', 'p', { nowhere })).code],
    [6, 4],
  )
})

await t.test('a timeout while a rollout is still being monitored is not reported as success', async (t) => {
  await services.create({ name: 'brief', task: { command: ['sleep', '1000'] } })
  t.match(await json('service update brief --env-add A=1 --timeout 4s'), { code: 124, services: [{ outcome: 'timed-out' }] })
})

await t.test('a paused rollout stays paused, and a scale succeeds once its tasks run', async (t) => {
  await sleeper('held', { mode: { replicas: 2 }, update: { monitorMs: 100, delayMs: 600_000 } })
  await skein('service update held --env-add A=1 -d')
  await services.pauseRollout('held')
  t.match(await json('service scale held=3'), { code: 0, running: 3, rollout: { phase: 'paused' } })
  t.match(await json('service update held --replicas 4'), { code: 0, running: 4 })
  t.equal((await skein('service update held --env-add A=1')).code, 4, 'the version itself is not rolled out')
  await sleeper('failed', { update: { monitorMs: 100, onFailure: 'pause' } })
  t.equal((await skein('service update failed -- no-such-program')).code, 4)
  const resumes = async () =>
    (await json('events')).items.filter(({ text }: { text: string }) => /^rollout failed updating/.test(text)).length
  for (const _ of [1, 2]) t.match(await json('service update failed --label-add a=1'), { code: 0, rollout: { phase: 'paused' } })
  t.equal(await resumes(), 1)
})

await t.test('a task whose program has exited does not count as converged while its driver is still cleaning up', async (t) => {
  const cleaned = Promise.withResolvers<{ code: number }>()
  // A fake driver's handle for one task: its program has exited, but `wait` does not resolve until the task is stopped.
  const unit = { programExited: Promise.resolve(), wait: () => cleaned.promise, stop: async () => cleaned.resolve({ code: 1 }) }
  const prepare = async () => ({ ...unit, start: async () => {}, remove: async () => {}, async *logs() {} })
  const alone = await startPeer(t, {
    drivers: [{ name: 'slow', describe: async () => ({ cpus: 1, memoryBytes: 2 ** 30 }), prepare }],
  })
  await alone.services.create({ name: 'dead', task: { driver: 'slow' } })
  await eventually('the task is failing', async () => (await alone.tasks.list()).items[0]?.why.includes('its program has exited'))
  await t.rejects(alone.services.scale('dead', 1, { wait: true, deadlineMs: 500 }), { code: /NOT_CONVERGED|TIMEOUT/ })
})

await t.test('an update without replicas ends at once, and is not called completed', async (t) => {
  await services.scale('box', 0, { wait: true })
  t.match(await json('service update box --env-add A=3'), { code: 0, rollout: { phase: 'pending' } })
})

await t.test('an update finishes with a warning when one replica has no node to run on', async (t) => {
  const worker = await startPeer(t, { dir: freshDir(t), join: await peer.invite('worker'), drivers: [processDriver()] })
  await sleeper('spread', { mode: { replicas: 2 }, placement: { maxPerNode: 1 } })
  await worker.stop()
  for (const _ of [1, 2])
    t.match(await skein('service update spread --env-add A=1'), { code: 0, stderr: /warning: spread\.\d has no node/ })
  t.match(await skein('service scale spread=3 --timeout 2s'), { code: 124, stderr: /spread continues in the background/ })
})

await t.test('running a scheduled job now waits for its outcome, unless detached', async (t) => {
  await skein(
    'service create --name backup --restart-condition none --schedule',
    '0 0 29 2 *',
    '--',
    'test',
    '-e',
    join(files, 'ready'),
  )
  t.match(await json('service restart backup'), { code: 4, services: [{ job: { state: 'failed', exitCode: 1 } }] })
  writeFileSync(join(files, 'ready'), '')
  t.match(await json('job run backup'), { code: 0, job: { state: 'succeeded' } })
  await skein('service update backup -- sleep 1000')
  t.match(await json('job run backup --detach'), { code: 0, converged: false })
  await skein('service update backup --job-deadline 500ms')
  t.match(await skein('job run backup'), { code: 4, stderr: /deadline of 0\.5 s/ })
  t.match((await skein('job runs backup')).stdout, /timed-out[\s\S]*succeeded[\s\S]*failed/)
  t.match((await skein('job ls')).stdout, /backup .* failed .*Z +\d{4}-02-29T00:00:00Z/)
  t.match(await skein('service create --job-deadline 200ms -- sleep 1000'), { code: 4, stderr: /deadline/ })
})

await t.test('a task learns its scheduled time, and a suspension outlives a deploy', async (t) => {
  const tick = (more: object) => ({
    tick: {
      command: ['sh', '-c', `echo $$SKEIN_SCHEDULED_FOR >> ${files}/times`],
      deploy: { 'x-skein-deadline': '1m', 'x-skein-schedule': { cron: '* * * * * *', ...more } },
    },
  })
  await stack('deploy', 'c', tick({}))
  await eventually('a run has succeeded', async () => (await services.get('c_tick')).job?.lastSuccessAt !== undefined)
  const { job, spec } = await json('job suspend c_tick')
  t.equal(spec.mode.deadlineMs, 60_000)
  t.match(
    readFileSync(join(files, 'times'), 'utf8'),
    job.runs.find(({ state }: { state: string }) => state === 'succeeded').scheduledFor,
  )
  t.match(await stack('deploy', 'c', tick({})), { unchanged: ['c_tick'] })
  t.match(await stack('deploy', 'c', tick({ suspended: false })), { updated: ['c_tick'] })
})
