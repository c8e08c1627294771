/** What a script can rely on: exit codes, JSON and the words of its commands, against a real peer. */
import { execFile } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { deferred } from '../../lib/base/deferred.js'
import { processDriver } from '../../lib/index.js'
import { eventually, freshDir, startPeer } from '../cluster/support.js'

t.setTimeout(600_000)
const [dir, files] = [freshDir(t), freshDir(t)]
const peer = await startPeer(t, { dir, drivers: [processDriver()] })
const { services } = peer
const main = fileURLToPath(new URL('../../lib/cli/main.js', import.meta.url))

/** `words` are split at spaces, and `more` are passed as they are. */
function skein(words: string, ...more: string[]): Promise<{ code: unknown; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [main, '--dir', dir, ...words.split(' '), ...more], { cwd: files }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    )
  })
}

async function json(words: string, ...more: string[]) {
  const { code, stdout } = await skein(`--format json ${words}`, ...more)
  return { code, ...JSON.parse(stdout) }
}

const deploy = { update_config: { monitor: '100ms' }, restart_policy: { condition: 'none' } }
const good = { command: 'sleep 1000', deploy }
const broken = { command: 'no-such-program', deploy }

function stack(verb: string, name: string, definitions: object) {
  writeFileSync(join(files, `${name}.yaml`), JSON.stringify({ services: definitions }))
  return json(`stack ${verb} -c ${name}.yaml ${name}`)
}

const sleeper = (name: string, more = {}) =>
  services.create({ name, task: { command: ['sleep', '1000'] }, update: { monitorMs: 100 }, ...more }, { wait: true })

await t.test('the words after a command pass unchanged', async (t) => {
  await sleeper('box')
  const words = 'x -i -type -e A=1 -q -h --help --format json --timeout 1ms -d -- --dir y'
  for (const head of ['task exec box.1 -T', 'task exec box.1 --', 'service run box -e B=1', 'service run -- box'])
    t.match(await skein(`${head} echo ${words}`), { code: 0, stdout: new RegExp(`^${words}\n$`) }, head)
  for (const head of ['service create -d --name words', 'service update words -d --', 'service update -d --name words'])
    t.strictSame(
      (await json(`${head} true ${head.length} ${words}`)).spec.task.command.join(' '),
      `true ${head.length} ${words}`,
      head,
    )
  t.strictSame(
    (await json(`run app@sha256:${'a'.repeat(64)} --name image -d echo ${words}`)).spec.task.command.join(' '),
    `echo ${words}`,
  )
  t.strictSame((await skein('task exec nothing.1 echo --format json')).stdout, '')
  t.equal((await skein('task exec box.1 --no-such-flag echo')).code, 2)
  await Promise.all(['words', 'image'].map((name) => services.remove(name)))
})

await t.test('a command that runs past --timeout is stopped', async (t) => {
  t.match(await skein('service run box --timeout 2s -- sleep 1000'), { code: 124, stderr: /box-run-\w+ is being stopped/ })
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

await t.test('a timeout that ends during the trial of a rollout is no success', async (t) => {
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

await t.test('a program that has exited proves nothing while its driver still cleans up', async (t) => {
  const cleaned = deferred<{ code: number }>()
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

await t.test('an update ends with its rollout although a slot has lost its node', async (t) => {
  const worker = await startPeer(t, { dir: freshDir(t), join: await peer.invite('worker'), drivers: [processDriver()] })
  await sleeper('spread', { mode: { replicas: 2 }, placement: { maxPerNode: 1 } })
  await worker.stop()
  for (const _ of [1, 2])
    t.match(await skein('service update spread --env-add A=1'), { code: 0, stderr: /warning: spread\.\d has no node/ })
  t.match(await skein('service scale spread=3 --timeout 2s'), { code: 124, stderr: /spread goes on by itself/ })
})

await t.test('a stack names the outcome of each service, and the worst decides the code', async (t) => {
  await stack('deploy', 's', { a: good, b: good })
  t.match(await stack('deploy', 's', { a: broken, b: { ...good, environment: { A: '1' } }, c: broken }), {
    code: 4,
    services: [
      { name: 's_a', outcome: 'rolled-back' },
      { name: 's_b', outcome: 'converged', rollout: { phase: 'completed' } },
      { name: 's_c', outcome: 'failed', running: 0 },
    ],
  })
})

await t.test('a deploy that only scales one service resumes no rollout of another', async (t) => {
  const pausing = { ...deploy, update_config: { monitor: '100ms', failure_action: 'pause' } }
  await stack('deploy', 'q', { a: { ...good, deploy: pausing }, b: good })
  const a = { ...broken, deploy: pausing }
  t.equal((await stack('deploy', 'q', { a, b: good })).code, 4)
  const { specVersion } = await services.get('q_a')
  t.equal((await stack('deploy', 'q', { a, b: { ...good, deploy: { ...deploy, replicas: 2 } } })).code, 4)
  t.has(await services.get('q_a'), { specVersion })
  const patient = { ...a, deploy: { ...pausing, update_config: { monitor: '1s', failure_action: 'pause' } } }
  t.match(await stack('deploy --detach', 'q', { a: patient, b: good }), { updated: ['q_a'] }, 'a changed policy is a change')
})

await t.test('nothing is pruned, and no route moves, before the successor works', async (t) => {
  const route = { 'x-skein-routes': ['shop.test'] }
  const holders = async () =>
    (await services.list()).items.filter(({ spec, running }) => spec.routes?.length && running > 0).map(({ name }) => name)
  await stack('deploy', 'r', { old: { ...good, ...route } })
  for (const flags of ['--prune', '--prune --detach']) {
    t.has(await stack(`deploy ${flags}`, 'r', { blue: { ...broken, ...route } }), { code: 4 })
    t.strictSame(await holders(), ['r_old'])
  }
  const nowhere = { ...good, deploy: { mode: 'global', placement: { constraints: ['node.labels.a==1'] } } }
  t.match(await stack('deploy --prune', 'r', { agent: nowhere }), { code: 124, error: { message: /nothing is pruned/ } })
  t.match(await stack('deploy --prune', 'r', { blue: good, green: { ...good, ...route } }), {
    code: 0,
    removed: ['r_old', 'r_agent'],
  })
  t.equal((await stack('deploy', 'r', { blue: { ...broken, ...route }, green: good })).code, 3)
  t.strictSame(await holders(), ['r_green'])
  t.equal((await stack('deploy', 'r', { blue: { ...good, ...route }, green: good })).code, 0)
  t.strictSame(await holders(), ['r_blue'])
  t.equal((await stack('deploy --detach', 'r', { green: { ...good, ...route }, blue: good })).code, 0)
})

await t.test('a pruned service whose port the successor needs is stopped, and returns if the successor fails', async (t) => {
  // No process listens, so the port need not be free.
  const ports = [{ target: 18_181, published: 18_181 }]
  await stack('deploy', 'h', { old: { ...good, ports } })
  const { code, created } = await stack('deploy --prune', 'h', { next: { ...broken, ports } })
  t.strictSame([code, created], [4, []])
  await eventually('the old service runs', async () => (await services.get('h_old')).running === 1)
  const slow = { ...good, ports, healthcheck: { test: 'false', start_period: '10m' } }
  t.equal((await stack('deploy --prune --timeout 5s', 'h', { next: slow })).code, 124)
  await eventually('it also runs after a timeout', async () => (await services.get('h_old')).running === 1)
  t.match(await stack('deploy --prune', 'h', { next: { ...good, ports } }), { code: 0, removed: ['h_old'] })
})

await t.test('a new successor passes its whole trial before anything is pruned', async (t) => {
  await stack('deploy', 'w', { old: good })
  const next = { command: ['sh', '-c', 'sleep 7; exit 1'], deploy: { ...deploy, update_config: { monitor: '10m' } } }
  t.match(await stack('deploy --prune', 'w', { next }), { code: 4 })
  t.equal((await services.get('w_old')).running, 1)
})

await t.test('all pruned services return if their common successor fails', async (t) => {
  const [first, second] = [18_183, 18_184].map((port) => ({ target: port, published: port }))
  await stack('deploy', 'm', { a: { ...good, ports: [first] }, b: { ...good, ports: [second] } })
  t.equal((await stack('deploy --prune', 'm', { both: { ...broken, ports: [first, second] } })).code, 4)
  t.strictSame([(await services.get('m_a')).desired, (await services.get('m_b')).desired], [1, 1])
})

await t.test('a pruned service stays stopped while an updated successor has its port', async (t) => {
  const ports = [{ target: 18_182, published: 18_182 }]
  await stack('deploy', 'u', { old: { ...good, ports }, next: good })
  const pausing = { ...broken, ports, deploy: { ...deploy, update_config: { failure_action: 'pause' } } }
  t.equal((await stack('deploy --prune', 'u', { next: pausing })).code, 4)
  t.equal((await services.get('u_old')).desired, 0)
  t.equal((await stack('deploy', 'u', { old: { ...good, ports }, next: good })).code, 0, 'the earlier files bring it back')
})

await t.test('stack rm stops a service only after the services that depend on it', async (t) => {
  const noting = (name: string, first: string) => ({
    ...good,
    command: ['sh', '-c', `trap '${first} echo ${name} >> ${files}/ends; exit' TERM; touch ${files}/${name}; sleep 1000 & wait`],
  })
  await stack('deploy', 'o', { a: noting('db', ''), b: { ...noting('app', 'sleep 0.5;'), depends_on: ['a'] } })
  await eventually('both have set their traps', async () => ['db', 'app'].every((name) => existsSync(join(files, name))))
  t.equal((await skein('stack rm o')).code, 0)
  t.equal(readFileSync(join(files, 'ends'), 'utf8'), 'app\ndb\n')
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
