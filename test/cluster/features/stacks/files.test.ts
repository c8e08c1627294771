/**
 * Tests uploading a project's files for process tasks (`x-skein-files`), and how a stack's relative bind mounts behave when it is
 * deployed from another checkout of the project.
 */
import '../../../support/short-watch.js'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { groupsOf, otherCheckoutsOf } from '../../../../lib/features/stacks/deploy/path-uploads.js'
import type { JobEvent, StackEvent } from '../../../../lib/index.js'
import { filesVolumeOf } from '../../../../lib/model/data/files.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

t.setTimeout(120_000)

function write(dir: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, path)), { recursive: true })
    writeFileSync(join(dir, path), text)
  }
}

async function outputOf(job: AsyncIterable<JobEvent>): Promise<string> {
  const lines: string[] = []
  for await (const event of job) if (event.type === 'output') lines.push(event.text)
  return lines.join(' ')
}

t.test('the files of a process are uploaded to every node, updated by a deploy, and removed when unused', async (t) => {
  const [dir, app] = [freshDir(t), freshDir(t)]
  const manager = await startPeer(t, { name: 'm', dir })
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
  const request = (script: string) => outputOf(services.run('s_app', ['sh', '-c', script]))

  const plan = await stacks.plan(source)
  t.match(plan.files, [{ path: '.', services: ['s_app'], action: 'send', count: 3 }])
  const digests = [plan.create[0]?.task.files ?? '']
  t.same(await blobs.missing(digests), digests, 'a plan sends nothing')
  t.match(await stacks.deploy(source), { services: [{ service: { running: 2 } }] })
  t.equal(await request('find . -type f | sort'), './.skeinignore ./node_modules/dep/version ./run.sh')
  t.same((await stacks.deploy(source)).unchanged, ['s_app'])

  write(app, { 'node_modules/dep/version': 'two' })
  const warnings: string[] = []
  await stacks.deploy(source, { onProgress: (event: StackEvent) => event.type === 'warning' && warnings.push(event.text) })
  t.equal(await request('cat node_modules/dep/version'), 'two')
  t.match(warnings.join('\n'), /s_app: what the process wrote .* on m: rows\.db/)
  // Each uploaded version has a folder here. Files that a process wrote into a replaced version are saved under `written`.
  const code = join(dir, 'tasks', 'code')
  await eventually('the old folder is removed', async () => readdirSync(code).length === 2 && existsSync(join(code, 'written')))
  const [aside = ''] = readdirSync(join(code, 'written'))
  t.same(readdirSync(join(code, 'written', aside)), ['rows.db'])
  t.equal(readFileSync(join(code, 'written', aside, 'rows.db'), 'utf8'), '1\n')
  await services.rollback('s_app', { wait: true })
  t.equal(await request('cat node_modules/dep/version'), 'one')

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

t.test('a deploy from another checkout keeps the existing data directories and uploaded files mounted', async (t) => {
  const peer = await startPeer(t, {})
  const root = freshDir(t)
  const checkOut = (name: string, mounts: Readonly<Record<string, string>>, files = {}) => {
    const lines = Object.entries(mounts).map(
      ([service, mount]) => `  ${service}: { image: app, scale: 0, volumes: ['${mount}'] }`,
    )
    write(join(root, name), { 'compose.yaml': `services:\n${lines.join('\n')}`, ...files })
    return { name: 's', file: join(root, name, 'compose.yaml') }
  }
  const mountsIn = async (cluster: Pick<typeof peer, 'services'>) =>
    (await cluster.services.list()).items
      .toSorted((a, b) => a.name.localeCompare(b.name))
      .map(({ spec }) => spec.task.mounts?.[0])
  const mounts = { db: './data:/data', web: './dist:/site:ro' }
  const built = { 'dist/page': 'one' }
  await peer.stacks.deploy(checkOut('first', mounts, built))
  write(root, { 'first/data/rows': 'r' })

  await t.rejects(peer.stacks.deploy(checkOut('unbuilt', mounts)), { message: /s_web: .*dist does not exist, but the running/ })
  t.match(await peer.stacks.plan(checkOut('bare', mounts, built)), { hasChanges: false })
  const more = { ...mounts, logs: './data/logs:/logs:ro' }
  await peer.stacks.deploy(checkOut('seeded', more, { ...built, 'data/seed': 's' }))
  // The expected mounts of db, logs and web: two bind mounts in the checkout `name`, and uploaded files.
  const below = (name: string) => [
    { source: join(root, name, 'data') },
    { source: join(root, name, 'data/logs') },
    { type: 'files' },
  ]
  t.match(await mountsIn(peer), below('first'))
  renameSync(join(root, 'first'), join(root, 'moved'))
  await peer.stacks.deploy(checkOut('moved', more))
  t.match(await mountsIn(peer), below('moved'), 'the path follows data that was moved on the node')

  await peer.namespaces.create({ name: 'team' })
  const team = peer.namespace('team')
  const shared = { backup: './data:/data:ro', db: './data:/data' }
  // In a tenant's namespace, the relative directory becomes a named volume instead of a host path.
  const volume = { type: 'volume', source: 's_dir.data' }
  for (const files of [{}, { 'data/seed': 's' }]) {
    await team.stacks.deploy(checkOut('team', shared, files))
    t.match(await mountsIn(team), [
      { ...volume, readOnly: true },
      { ...volume, readOnly: undefined },
    ])
  }
})

t.test('the data of a removed stack is found from another checkout', async (t) => {
  const mount = { type: 'bind', source: '/new/data', target: '/data', createSource: true } as const
  const specs = [{ name: 's_db', task: { image: 'app', mounts: [mount] } }]
  const [group] = groupsOf('s', [{ service: 's_db', path: mount.source, name: 'data', target: mount.target }], specs)
  // The stack is now deployed from /new. Columns: the data locations that the cluster remembers (mostly `path@service.replica`),
  // and the paths that must be recognised as the same directory in another checkout. None is reported if data also exists at the
  // new path or under /skein-files, or if the stack or directory name differs.
  const cases = [
    [['/old/data@s_db.1', '/old/data@s_db.2'], ['/old/data']],
    [['/old/data@s_db.1', '/new/data@s_db.1'], []],
    [['/old/data@s_db.1', '/skein-files/s/data@s_db.1'], []],
    [['/old/data@s_db.1', filesVolumeOf({}, '/skein-files/s/data')], []],
    [['/old/data@other_db.1', '/old/metadata@s_db.1'], []],
  ] as const
  for (const [bound, found] of cases) t.same(group && otherCheckoutsOf(group, { specs, running: [], bound }), found, bound.join())
})
