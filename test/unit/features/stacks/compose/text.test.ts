/**
 * Tests that `loadStackText`, which loads a Compose file from a string, is isolated from the host. It may read only the `files`
 * and `env` passed with it ("enclosed"). The files and variables planted on the host contain `leak`, which must never appear in a
 * result.
 */
import { join } from 'node:path'
import t from 'tap'
import { isSkeinError } from '../../../../../lib/base/errors.js'
import { openContext } from '../../../../../lib/features/images/index.js'
import { type LoadStackTextOptions, loadStackText } from '../../../../../lib/features/stacks/compose/index.js'

const onDisk = {
  '.env': 'HOST_ONLY=leak',
  'app.env': 'A=leak',
  'other.yml': 'services: {base: {image: leak}}',
  'key.txt': 'leak',
  'profile.json': '{"leak": true}',
  Dockerfile: 'FROM leak',
}
const enclosed = Object.fromEntries(Object.entries(onDisk).map(([path, text]) => [path, text.replace('leak', 'enclosed')]))

// Everything that a stack could refer to exists on the host: in the working directory, the home directory and the environment.
const dir = t.testdir(onDisk)
const cwd = process.cwd()
process.chdir(dir)
t.teardown(() => process.chdir(cwd))
Object.assign(process.env, {
  HOME: dir,
  HOST_ONLY: 'leak',
  COMPOSE_PROFILES: '*',
  COMPOSE_PROJECT_NAME: 'leak',
  DOCKER_CONFIG: dir,
})

const load = (text: string | readonly string[], more: Partial<LoadStackTextOptions> = {}) =>
  loadStackText(text, { stack: 's', ...more })
const web = (keys: string): string => `services:\n  web:\n    ${keys}\n    image: app`
const withPayload = (kind: string, keys: string): string => `services: {web: {image: app}}\n${kind}:\n  key: {${keys}}`
const format = (value: unknown): string =>
  JSON.stringify(value, (_, each) => (each?.type === 'Buffer' ? Buffer.from(each.data).toString() : each))

async function problemsOf(loading: Promise<unknown>) {
  const error = await loading.catch((thrown: unknown) => thrown)
  if (!isSkeinError(error, 'ERR_SKEIN_INVALID_STACK')) throw new Error(`not refused: ${format(error)}`)
  return error.detail.problems ?? []
}

/** Each way in which a stack file names another file, always in line 3. */
const fileReferences: readonly (readonly [file: string, text: (path: string) => string])[] = [
  ['app.env', (path) => web(`env_file: ${path}`)],
  ['app.env', (path) => web(`env_file: [{path: ${path}, format: raw}]`)],
  ['app.env', (path) => web(`label_file: ${path}`)],
  ['other.yml', (path) => `services:\n  web:\n    extends: {file: ${path}, service: base}`],
  ['other.yml', (path) => `services: {web: {image: app}}\ninclude:\n  - ${path}`],
  ['key.txt', (path) => withPayload('secrets', `file: ${path}`)],
  ['key.txt', (path) => withPayload('configs', `file: ${path}`)],
  ['profile.json', (path) => web(`security_opt: ["seccomp=${path}"]`)],
  ['Dockerfile', (path) => `services:\n  web:\n    build: {context: ., dockerfile: ${path}}`],
]

t.test('only the supplied files are read, and a missing one is rejected with its name and line', async (t) => {
  for (const [file, text] of fileReferences) {
    for (const path of [file, join(dir, file), `../../../../../../../..${join(dir, file)}`, `~/${file}`]) {
      for (const more of [{}, { dir, env: { HOME: dir } }]) {
        const problems = await problemsOf(load(text(path), more))
        const reason = new RegExp(`${file} cannot be read \\(it is not among the \`files\``)
        t.ok(
          problems.some((each) => each.file === 'compose.yaml' && each.line === 3 && reason.test(each.why)),
          format(problems),
        )
        t.notMatch(format(problems), /leak|\(stack\)/)
      }
    }
    const stack = format(await load(text(`./${file}`), { files: enclosed }))
    t.match(stack, 'enclosed', text(file))
    t.notMatch(stack, /leak|\(stack\)/)
  }
})

t.test('only the supplied variables are visible', async (t) => {
  const rejected = [
    web('command: $HOST_ONLY'),
    ...['secrets', 'configs'].map((kind) => withPayload(kind, 'environment: HOST_ONLY')),
  ]
  const optional = [
    web(`command: x\${HOST_ONLY:-}`),
    web('environment: [HOST_ONLY]'),
    web('environment: {HOST_ONLY: }'),
    web('build: {dockerfile_inline: FROM app, args: [HOST_ONLY]}'),
    web('env_file: uses.env'),
  ]
  const files = { 'uses.env': 'HOST_ONLY\nB=$' + '{HOST_ONLY:-}' }
  for (const text of rejected)
    t.match(await problemsOf(load(text)), [{ line: 3, why: /^the variable HOST_ONLY is not set/ }], text)
  for (const text of optional) t.notMatch(format(await load(text, { files })), 'leak', text)
  for (const text of [...rejected, ...optional]) {
    t.match(format(await load(text, { files, env: { HOST_ONLY: 'passed' } })), 'passed', text)
    t.match(format(await load(text, { files: { ...files, '.env': 'HOST_ONLY=passed' } })), 'passed', text)
  }
  const named = await load('name: other\nservices: {a: {command: $COMPOSE_PROJECT_NAME}, b: {command: x, profiles: [debug]}}')
  t.match(named, { name: 's', services: [{ name: 's_a', task: { command: ['s'] } }], leftOut: ['s_b'] })
})

t.test('an included file uses only a supplied .env, and its errors name that file', async (t) => {
  const files = { 'sub/more.yml': 'services:\n  db: {image: "db:$HOST_ONLY"}' }
  for (const keys of ['', `, project_directory: ${dir}`])
    t.match(await problemsOf(load(`include: [{path: sub/more.yml${keys}}]`, { files })), [{ file: 'sub/more.yml', line: 2 }])
  t.match(await problemsOf(load(`include: [{path: sub/more.yml, env_file: ${dir}/.env}]`, { files })), [
    { file: 'compose.yaml', why: /.env cannot be read/ },
    { file: 'sub/more.yml', line: 2 },
  ])
  const { services } = await load('include: [sub/more.yml]', { files: { ...files, 'sub/.env': 'HOST_ONLY=2' } })
  t.equal(services[0]?.task.image, 'db:2')
  t.notMatch(format(await load(web('env_file: [{path: app.env, required: false}]'))), 'leak')
})

t.test('a relative path on the nodes needs `dir`', async (t) => {
  const relative = [
    web('volumes: [./data:/data]'),
    web('volumes: [{type: bind, source: data, target: /data}]'),
    'services:\n  web:\n    working_dir: data\n    command: x',
  ]
  for (const text of relative) {
    t.match(await problemsOf(load(text)), [{ line: 3, why: /data is relative, .* pass `dir`/ }], text)
    t.match(format(await load(text, { dir: '/srv/s' })), '"/srv/s/data"')
  }
  t.match(await problemsOf(load(web('volumes: [~/data:/data]'))), [{ line: 3, why: /^~\/data starts at a home directory/ }])
  t.match((await load(web('volumes: [/data:/data]\n    working_dir: app'))).services, [
    { task: { mounts: [{ source: '/data' }], workingDir: '/app' } },
  ])
})

t.test('a build gets the enclosed files below its context, and nothing from the disk', async (t) => {
  const files = {
    'app/Dockerfile': 'FROM a',
    'app/.dockerignore': 'b',
    'app/src/a': 'kept',
    'app/b': 'ignored',
    apple: 'outside',
  }
  const [build] = (await load('services: {web: {build: app}}', { files })).builds
  t.match(build, { context: 'app', dockerfileInline: 'FROM a' })
  const pieces: Uint8Array[] = []
  for await (const piece of (await openContext({ context: build?.files ?? {} })).pieces) pieces.push(piece)
  t.match(Buffer.concat(pieces).toString(), /src\0.*src\/a\0.*kept/s)
  t.notMatch(Buffer.concat(pieces).toString(), /ignored|outside/)
  const inline = await load(web(`build: {context: ${dir}, dockerfile_inline: FROM a}`))
  t.strictSame(inline.builds[0]?.files, {})
  const pulled = await load(web(`build: ${dir}`))
  t.strictSame(pulled.builds, [])
  t.match(pulled.warnings, [{ line: 3, why: /the image is pulled instead/ }])
  await t.rejects(openContext({ context: {}, dockerfile: join(dir, 'Dockerfile') }), { message: /does not exist/ })
  await t.rejects(openContext({ context: { '../a': '' } }), { code: 'ERR_SKEIN_INVALID_SPEC' })
})

t.test('several texts are merged, and wrong options are refused', async (t) => {
  t.match((await load([web('user: a'), 'services: {web: {image: newer}}'])).services, [{ task: { image: 'newer' } }])
  t.match(await problemsOf(load([web('user: a'), web('usr: b')])), [{ file: 'compose-2.yaml', line: 3 }])
  await t.rejects(load(`#${'x'.repeat(2 ** 20)}`), { message: /^compose.yaml: larger than/ })
  const wrong = [
    { stack: undefined },
    { stack: '../a' },
    { dir: 'a' },
    { files: { a: 1 } },
    { files: new Map() },
    { env: { A: 1 } },
    { cwd: '/' },
  ]
  for (const more of wrong)
    await t.rejects(load(web('user: a'), more as never), { code: 'ERR_SKEIN_INVALID_OPTION' }, format(more))
})

t.test('a stack is rejected if an env file, or a variable that such a file uses, is missing', async (t) => {
  const files = { 'i.yaml': web(''), 'app.env': 'URL=postgres://u:$PW@db', '.env': 'URL=postgres://u:$PW@db' }
  const cases = [
    ['include: [{path: i.yaml, env_file: prod.env}]', /prod.env cannot be read/],
    [web('env_file: app.env'), /^app.env:1: URL: the variable PW is not set/],
    [web('command: $URL'), /uses the variable PW, which is not set/],
    [web('volumes: ["~/data:/data"]'), /pass HOME in `env`/],
  ] as const
  for (const [text, why] of cases) t.match(await problemsOf(load(text, { files, dir: '/srv' })), [{ why }], text)
})

t.test('a bind mount uploads the supplied files, and never anything else', async (t) => {
  const files = { 'conf/nginx.conf': 'a' }
  // What would be uploaded for a bind mount of this source: a folder's files, one file's bytes, or null for nothing.
  const filesOf = async (source: string, dir?: string) =>
    (await load(web(`volumes: ["${source}:/a"]`), { files, dir })).paths?.[0]?.files
  t.same(await filesOf('./conf'), { 'nginx.conf': Buffer.from('a') })
  t.same(await filesOf('./conf/nginx.conf', '/srv'), Buffer.from('a'))
  t.equal(await filesOf('./data', '/srv'), null)
  t.equal(await filesOf('..', '/srv'), null)
})
