/**
 * Tests jobs (services that run to completion), one-off commands, pre-deploy tasks and global services, with real processes on
 * three managers. A pre-deploy task, such as a migration, must succeed before a version's tasks start. The CLI exits with 3 after
 * a rollback, and with 4 after a failure without one.
 */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { type JobEvent, processDriver } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

t.setTimeout(300_000)
const [dir, files] = [freshDir(t), freshDir(t)]
const first = await startPeer(t, { dir, availability: 'drain' })
const joining = async (role: 'manager' | 'worker') =>
  await startPeer(t, { dir: freshDir(t), join: await first.invite(role), drivers: [processDriver()] })
const [peer, other] = [await joining('manager'), await joining('manager')]
const { services, jobs } = peer
const sh = (script: string) => ({ command: ['sh', '-c', script], workingDir: files })
const read = (file: string): string => readFileSync(join(files, file), 'utf8')
const textOf = (event: JobEvent): string => (event.type === 'exit' ? `exit ${event.exitCode}` : event.text)
const oneOffs = async () => (await peer.tasks.list()).items.filter(({ name }) => name.includes('-run-'))

async function converged(name: string): Promise<void> {
  for await (const _ of services.converge(name, { monitorMs: 0 }));
}

function skein(...args: string[]): Promise<{ code: unknown; stdout: string; stderr: string }> {
  const main = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
  return new Promise((resolve) => {
    execFile(process.execPath, [main, '--dir', dir, ...args], (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    )
  })
}

await t.test('a global service adapts when nodes join, are paused or are drained', async (t) => {
  await services.create({ name: 'agent', mode: 'global', task: sh('exec sleep 1000') })
  const late = await joining('worker')
  await converged('agent')
  t.match((await skein('service', 'ls')).stdout, '3/3 (global)')
  await peer.nodes.drain(late.id, { wait: true })
  await peer.nodes.pause(other.id)
  await services.restart('agent')
  await converged('agent')
  t.has(await services.get('agent'), { desired: 2, running: 2 })
  await t.rejects(services.scale('agent', 1), { code: 'ERR_SKEIN_INVALID_SPEC', message: /is global/ })
  await services.remove('agent')
  await peer.nodes.activate(other.id)
})

await t.test('jobs.run passes the payload as it is, and streams all output before the exit code', async (t) => {
  const texts: string[] = []
  for await (const event of jobs.run({ task: sh('echo "$SKEIN_PAYLOAD"; seq 5000; exit 7') }, { payload: ['{{.Task.Slot}}'] }))
    texts.push(textOf(event))
  t.same([texts[0], texts.length, texts.at(-1)], ['["{{.Task.Slot}}"]', 5002, 'exit 7'])
  t.match(await (await jobs.run({ task: { command: ['no-such-program'] } })).wait(), { exitCode: 1, why: /no-such-program/ })
  await t.rejects(jobs.run({ task: sh('true') }, { payload: 'x'.repeat(70_000) }), { code: 'ERR_SKEIN_TOO_LARGE' })
})

await t.test('an aborted run leaves nothing behind', async (t) => {
  const stop = new AbortController()
  const reading = async (): Promise<void> => {
    for await (const _ of jobs.run({ task: sh('echo up; exec sleep 1000') }, { signal: stop.signal })) stop.abort()
  }
  await t.rejects(reading, { code: 'ERR_SKEIN_ABORTED' })
  await eventually('the tasks are gone', async () => (await oneOffs()).length === 0)
})

await t.test('a service starts after the job it depends on and after its pre-deploy task', async (t) => {
  await peer.secrets.create({ name: 'key', data: 'hidden' })
  await services.create({
    name: 'web',
    dependsOn: [{ service: 'seed', condition: 'service_completed_successfully' }],
    preDeploy: { command: ['sh', '-c', 'echo migrate >> order; [ $V = 1 ] || { echo no such table; exit 9; }'] },
    task: { ...sh('echo web >> order; exec sleep 1000'), env: { V: '1' }, secrets: ['key'] },
  })
  const seed = { name: 'seed', mode: { job: { completions: 2 } }, task: sh('echo seed >> order') }
  await t.rejects(services.create({ ...seed, dependsOn: ['web'] }), { message: /seed → web → seed/ })
  t.has(await services.create(seed, { wait: true }), { job: { state: 'succeeded', completed: 2 } })
  await converged('web')
  await eventually('web has written', async () => read('order').includes('web'))
  t.equal(read('order'), 'seed\nseed\nmigrate\nweb\n')
})

await t.test("`service run` has the service's variables and secrets, and exits with the command's code", async (t) => {
  const script = 'echo $V $W $(cat $SKEIN_SECRETS/key); echo oops >&2; exit 42'
  t.match(await skein('service', 'run', 'web', '-e', 'W=2', '--', 'sh', '-c', script), {
    code: 42,
    stdout: /^1 2 hidden\n$/,
    stderr: /oops/,
  })
})

await t.test('a failed pre-deploy task fails the command with its last log lines, and no task is replaced', async (t) => {
  const { id } = await peer.tasks.get('web.1')
  const stderr = /pre-deploy task failed: exited with code 9.*no such table/s
  t.match(await skein('service', 'update', 'web', '--env-add', 'V=2'), { code: 3, stderr })
  t.has(await peer.tasks.get('web.1'), { id, observed: 'running' })
  const flags = ['--name', 'fresh', '--pre-deploy', 'sh -c "echo no such table; exit 9"']
  t.match(await skein('service', 'create', ...flags, '--', 'sleep', '1000'), { code: 4, stderr })
  await services.remove('web')
  await t.resolves(peer.secrets.remove('key'), 'the pre-deploy job went with its service')
})

await t.test('waiting for a failed job, or for a job that depends on it, ends with the reason', async (t) => {
  const job = { mode: { job: {} }, task: sh('exit 3'), restart: { delayMs: 0, attemptsMax: 1 } }
  await t.rejects(services.create({ name: 'bad', ...job }, { wait: true }), { code: 'ERR_SKEIN_TASKS_EXHAUSTED' })
  await t.rejects(services.create({ name: 'next', dependsOn: ['bad'], ...job }, { wait: true }), {
    message: /bad failed: exited with code 3/,
  })
})

await t.test('a schedule and a run continue under a new leader', async (t) => {
  await eventually('three voters', async () => (await peer.clusterStatus()).quorum.voters === 3)
  const texts: string[] = []
  for await (const event of jobs.run({ task: sh('echo before; until [ -f go ]; do sleep 0.1; done; echo after') })) {
    if (texts.push(textOf(event)) > 1) continue
    await services.create(
      { name: 'tick', mode: { job: {}, schedule: { cron: '* * * * * *' } }, task: sh('echo >> ticks') },
      { wait: true },
    )
    const ticks = await eventually('the first run', async () => read('ticks').length)
    await first.stop()
    await eventually('further runs', async () => read('ticks').length > ticks + 1)
    await services.update('tick', (spec) => ({ ...spec, task: sh('touch go') }))
  }
  t.same(texts, ['before', 'after', 'exit 0'])
  await services.remove('tick')
})
