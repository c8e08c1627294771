import '../support/short-watch.js'
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import type { JobRun, StackEvent } from '../../lib/index.js'
import { eventually, freshDir, startPeer } from './support.js'

t.setTimeout(120_000)

function write(dir: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, path)), { recursive: true })
    writeFileSync(join(dir, path), text)
  }
}

async function outputOf(job: Promise<JobRun>): Promise<string> {
  const lines: string[] = []
  for await (const event of await job) if (event.type === 'output') lines.push(event.text)
  return lines.join(' ')
}

t.test('the code of a process travels to every node, changes with its folder, and is removed when unused', async (t) => {
  const [dir, app] = [freshDir(t), freshDir(t)]
  const manager = await startPeer(t, { name: 'm', dir, timing: { tickMs: 50, electionTicks: 20 } })
  await startPeer(t, { name: 'w', join: await manager.invite('worker') })
  const { stacks, services, jobs, blobs } = manager
  const compose = `services:
  app:
    command: [sh, run.sh]
    x-skein-files: .
    secrets: [key]
    deploy: { mode: global, update_config: { monitor: 0s } }
secrets: { key: { file: ./key.txt } }`
  write(app, {
    'compose.yaml': compose,
    'run.sh': 'echo 1 > rows.db; exec sleep 1000',
    'node_modules/dep/version': 'one',
    'key.txt': 'secret',
    'deep/debug.log': '',
    '.git/HEAD': '',
    '.skeinignore': '*.log',
  })
  const source = { name: 's', file: join(app, 'compose.yaml') }
  const ask = (script: string) => outputOf(services.run('s_app', ['sh', '-c', script]))

  const plan = await stacks.plan(source)
  t.match(plan.files, [{ path: '.', services: ['s_app'], action: 'send', count: 3 }])
  const digests = [plan.create[0]?.task.files ?? '']
  t.same(await blobs.missing(digests), digests, 'a plan sends nothing')
  t.match(await stacks.deploy(source), { services: [{ service: { running: 2 } }] })
  t.equal(await ask('find . -type f | sort'), './.skeinignore ./node_modules/dep/version ./run.sh')
  t.same((await stacks.deploy(source)).unchanged, ['s_app'])

  write(app, { 'node_modules/dep/version': 'two' })
  const warnings: string[] = []
  await stacks.deploy(source, { onProgress: (event: StackEvent) => event.type === 'warning' && warnings.push(event.text) })
  t.equal(await ask('cat node_modules/dep/version'), 'two')
  t.match(warnings.join('\n'), /s_app: what the process wrote .* on m: rows\.db/)
  const code = join(dir, 'tasks', 'code')
  await eventually('the old folder is removed', async () => readdirSync(code).length === 2 && existsSync(join(code, 'written')))
  const [aside = ''] = readdirSync(join(code, 'written'))
  t.same(readdirSync(join(code, 'written', aside)), ['rows.db'])
  t.equal(readFileSync(join(code, 'written', aside, 'rows.db'), 'utf8'), '1\n')
  await services.rollback('s_app', { wait: true })
  t.equal(await ask('cat node_modules/dep/version'), 'one')

  const task = { files: app, workingDir: join(app, 'node_modules'), command: ['cat', 'dep/version'] }
  t.equal(await outputOf(jobs.run({ task })), 'two')
  write(app, { new: '' })
  const applied = await services.apply(await services.plan({ name: 'idle', task, mode: { replicas: 0 } }))
  t.match(applied.spec.task, { files: /^sha256:/, workingDir: 'node_modules' })

  const text = 'services: { job: { command: [./run], x-skein-files: ./src, deploy: { replicas: 0 } } }'
  await t.rejects(stacks.deploy({ name: 't', text, dir: app }), /src cannot be read \(it is not among the `files`/)
  await stacks.deploy({ name: 't', text, files: { 'src/run': '#!/bin/sh\necho from text' } })
  t.equal(await outputOf(services.run('t_job', ['./run'])), 'from text')

  await t.rejects(services.create({ name: 'x', task: { ...task, files: join(app, 'none') } }), /none does not exist/)
  symlinkSync('../../..', join(app, 'node_modules', 'up'))
  await t.rejects(stacks.deploy(source), /node_modules\/up is a link to \.\.\/\.\.\/\.\., which leads outside/)
  truncateSync(join(app, 'new'), 2 ** 30 + 1)
  await t.rejects(stacks.deploy(source), { code: 'ERR_SKEIN_TOO_LARGE', message: /more than 1 GiB.*\.skeinignore/ })
  await stacks.remove('s')
  await eventually('all folders are removed', async () => readdirSync(code).join() === 'written')
})
