// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files are what is tested here
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as fc from 'fast-check'
import t from 'tap'
import { isSkeinError } from '../../../../../lib/base/errors.js'
import { loadStack } from '../../../../../lib/features/stacks/compose/index.js'

/**
 * A Compose file that sets the variable V to this text. These tests cover the further files that `loadStack` reads for a stack:
 * overrides, `.env`, `env_file`, `extends` and `include`.
 */
const stackOf = (variable: string): string => `services: {web: {command: x, environment: {V: "${variable}"}}}`

t.test('several Compose files merge into one stack, with paths relative to the first', async (t) => {
  const dir = t.testdir({
    'base.yml':
      'services:\n  api: {command: x, working_dir: app, environment: {MODE: base}}\n  queue: {command: y, expose: ["1"]}\n',
    more: { 'prod.yml': 'services:\n\n\n  api: {environment: [LOG=json], tty: true}\n', '.env': 'NOT=read' },
  })
  const stack = await loadStack([join(dir, 'base.yml'), join(dir, 'more/prod.yml')], { stack: 'shop' })
  t.match(stack, { file: join(dir, 'base.yml') })
  t.match(stack.services, [
    { name: 'shop_api', task: { workingDir: join(dir, 'app'), env: { MODE: 'base', LOG: 'json' } } },
    { name: 'shop_queue' },
  ])
  // `notHonoured` lists keys that are accepted but have no effect. A note names its file unless that is the first one.
  t.strictSame(
    stack.notHonoured.map(({ path, line, file }) => [path, line, file]),
    [
      ['services.api.tty', 4, join(dir, 'more/prod.yml')],
      ['services.queue.expose', 3, undefined],
    ],
  )
})

t.test("an error in a later file is reported with that file's name", async (t) => {
  const dir = t.testdir({
    'a.yml': 'services:\n  a: {command: x}\n',
    'b.yml': 'services:\n  a: {comand: y}\n',
    'c.yml': 'services: [',
  })
  const [a, b, c] = ['a.yml', 'b.yml', 'c.yml'].map((each) => join(dir, each)) as [string, string, string]
  await t.rejects(loadStack([a, b], { stack: 's' }), {
    message: `${a}, ${b}: 1 problem, nothing was created\n  b.yml:2  services.a.comand: unknown key; did you mean \`command\`?`,
    detail: { file: b, line: 2, path: 'services.a.comand' },
  })
  await t.rejects(loadStack([a, c], { stack: 's' }), { message: /1 problem.*\n {2}c\.yml:1 {2}YAML: / })
  await t.rejects(loadStack([], { stack: 's' }), { code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('.env is read as in Compose, and the shell takes precedence', async (t) => {
  const cases: readonly (readonly [dotEnv: string, value: string | RegExp, warnings: readonly RegExp[]])[] = [
    ['V=#ff0000', '#ff0000', []],
    ['SHELL=file\nV=app:${SHELL}', 'app:s', []],
    ['V="first\nsecond"', 'first\nsecond', []],
    ['V=tea$pot', 'tea', [/the value of V in \.env uses the variable pot, which is not set/]],
    ['KEY="-----BEGIN\nV=inside"\nV=x', 'x', []],
    ['KEY="never closed\nV=x', 'x', []],
    ['V="never closed', /services\.web\.environment\.V: the value of V in \.env, line 1: no closing double quote/, []],
    ['V=${X?say it}', /X is required.*say it/, []],
    ['no line\nW=x', '', [/V is not set.*line 1 of \.env sets none: expected KEY=VALUE, got "no line"/, /skips this line/]],
  ]
  for (const [dotEnv, value, warnings] of cases) {
    const dir = t.testdir({ 'stack.yaml': stackOf('${V}'), '.env': dotEnv })
    const loaded = loadStack(join(dir, 'stack.yaml'), { stack: 's', env: { SHELL: 's' } })
    if (typeof value !== 'string') {
      await t.rejects(loaded, { code: 'ERR_SKEIN_INVALID_STACK', message: value }, dotEnv)
      continue
    }
    const stack = await loaded
    t.equal(stack.services[0]?.task.env?.V, value, dotEnv)
    t.match(
      stack.warnings.map(({ why }) => why),
      warnings,
      dotEnv,
    )
    t.equal(stack.warnings.length, warnings.length, dotEnv)
  }
})

t.test('.env is not read unless a variable needs it', async (t) => {
  const dir = t.testdir({ 'stack.yaml': stackOf('${V}'), '.env': { bin: {} } })
  const requests: string[] = []
  const read = async (file: string): Promise<Uint8Array> => {
    requests.push(file)
    return Buffer.from(stackOf('${V}'))
  }
  const stack = await loadStack('/s/stack.yaml', { stack: 's', env: { V: 'shell' }, read })
  t.equal(stack.services[0]?.task.env?.V, 'shell')
  t.strictSame(requests, ['/s/stack.yaml'])
  const withDirectory = await loadStack(join(dir, 'stack.yaml'), { stack: 's' })
  t.match(withDirectory.warnings, [{ why: /V is not set/ }], 'a directory named .env, such as a Python environment, is ignored')
})

t.test('env_file accepts single, multiple, optional and raw files; later files win, and environment overrides all', async (t) => {
  const dir = t.testdir({
    'stack.yaml': `services:
  one: {command: x, env_file: a.env}
  two: {command: x, env_file: [a.env, ./b.env], environment: {C: own}}
  three:
    command: x
    env_file:
      - path: raw.env
        format: raw
      - path: missing.env
        required: false`,
    'a.env': 'A="a b" # comment\nB=$A/$SHELL\nC=a\nSHELL\n',
    'b.env': 'B=b$A\r\n',
    'raw.env': 'A="a $b" # all of it\n# none\nSHELL\nNONE\n',
  })
  const { services, warnings } = await loadStack(join(dir, 'stack.yaml'), { stack: 's', env: { SHELL: 's' } })
  t.strictSame(
    services.map(({ task }) => task.env),
    [
      { A: 'a b', B: 'a b/s', C: 'a', SHELL: 's' },
      { A: 'a b', B: 'ba b', C: 'own', SHELL: 's' },
      { A: '"a $b" # all of it', SHELL: 's' },
    ],
  )
  t.strictSame(warnings, [])
})

t.test('an invalid env_file is rejected with its file and line', async (t) => {
  const cases: readonly (readonly [envFile: string, reason: RegExp])[] = [
    ['none.env', /services\.a\.env_file: .*none\.env cannot be read \(there is no such file\)/],
    ['[bad.env]', /services\.a\.env_file\[0\]: bad\.env:2: expected KEY=VALUE, got "no line"/],
    ['old.env', /old\.env:1: A: its value is not UTF-8; save the file as UTF-8/],
    ['{path: bad.env, format: toml}', /expected raw, got "toml"/],
    ['{required: false}', /missing `path`/],
    ['{path: bad.env, requird: false}', /did you mean `required`/],
    ['3', /expected a text/],
  ]
  for (const [envFile, message] of cases) {
    const dir = t.testdir({
      'stack.yaml': `services: {a: {command: x, env_file: ${envFile}}}`,
      'bad.env': 'A=1\nno line\n',
      'old.env': Buffer.from('A=café\n', 'latin1'),
    })
    await t.rejects(loadStack(join(dir, 'stack.yaml'), { stack: 's' }), { code: 'ERR_SKEIN_INVALID_STACK', message }, envFile)
  }
})

t.test('a service may extend one in another file, whose paths are relative to that file', async (t) => {
  const dir = t.testdir({
    'stack.yaml': 'services:\n  web: {extends: {file: common/base.yml, service: base}, environment: {B: 2}}\n',
    common: {
      'base.yml':
        'services:\n  base: {extends: deep, command: x, env_file: a.env}\n  deep: {working_dir: app, environment: {B: 1}}\n',
      'a.env': 'A=1',
    },
  })
  const { services } = await loadStack(join(dir, 'stack.yaml'), { stack: 's' })
  t.match(services, [{ name: 's_web', task: { command: ['x'], workingDir: join(dir, 'common/app'), env: { A: '1', B: '2' } } }])
  t.equal(services.length, 1)
})

t.test('an included file brings its services, read in its own directory', async (t) => {
  const dir = t.testdir({
    'stack.yaml': `include: [parts/db.yml, {path: [parts/a.yml, parts/b.yml], project_directory: ., env_file: parts/.env}]
services: {web: {command: x, networks: [back]}}
networks: {back: {external: true}}`,
    '.env': 'PORT=1\n',
    parts: {
      '.env': 'PORT=2\nNAME=db\n',
      'db.yml': `services: {db: {command: "$NAME $PORT", working_dir: ., networks: [back], configs: [c]}}
networks: {back: {external: true}}
configs: {c: {file: c.conf}}`,
      'c.conf': 'data',
      'a.yml': 'services: {a: {command: x, working_dir: .}}',
      'b.yml': 'services: {a: {environment: {N: $NAME}}}',
    },
  })
  const { services, configs } = await loadStack(join(dir, 'stack.yaml'), { stack: 's' })
  t.match(services, [
    { name: 's_web', task: { networks: ['back'] } },
    { name: 's_db', task: { command: ['db', '1'], workingDir: join(dir, 'parts'), networks: ['back'] } },
    { name: 's_a', task: { workingDir: dir, env: { N: 'db' } } },
  ])
  t.match(configs, [{ name: 's_c', data: Buffer.from('data') }])
})

t.test('an invalid include is rejected with the reason', async (t) => {
  const dir = t.testdir({
    'other.yml': 'services: {web: {command: y}}\n',
    'third.yml': 'services: {web: {command: z}}\n',
    'self.yml': 'include: [self.yml, self.yml]\nservices: {a: {command: x}}\n',
    'bad.yml': 'services:\n  b: {comand: x}\n',
  })
  const cases: readonly (readonly [include: string, reason: RegExp])[] = [
    ['none.yml', /include\[0\]: .*none\.yml cannot be read \(there is no such file\)/],
    ['[other.yml, third.yml]', /include\[1\]: services\.web is defined differently there and in an earlier included file/],
    ['self.yml', /include each other in a circle/],
    ['bad.yml', /bad\.yml:2 {2}services\.b\.comand: unknown key/],
    ['[{env_file: a}]', /missing `path`/],
  ]
  for (const [include, message] of cases) {
    const read = async (file: string): Promise<Uint8Array> =>
      file === join(dir, 'stack.yaml') ? Buffer.from(`include: ${include}\nservices: {web: {command: x}}`) : readFile(file)
    await t.rejects(
      loadStack(join(dir, 'stack.yaml'), { stack: 's', read }),
      { code: 'ERR_SKEIN_INVALID_STACK', message },
      include,
    )
  }
})

t.test('stdin and other pipes are read, with paths relative to the current directory', async (t) => {
  const read = async (file: string): Promise<Uint8Array> => {
    if (file === '-' || file.startsWith('/dev/')) return Buffer.from('services: {a: {command: x, working_dir: "$D"}}')
    if (file === join(process.cwd(), '.env')) return Buffer.from('D=here')
    throw new Error(`not ${file}`)
  }
  for (const file of ['-', '/dev/fd/63']) {
    const stack = await loadStack(file, { stack: 's', read })
    t.match(stack, { file, services: [{ task: { workingDir: join(process.cwd(), 'here') } }] })
  }
})

t.test('a stack file is decoded by its byte order mark, and with any line endings', async (t) => {
  const text = 'services:\r\n  a: {command: café}\r\n'
  const utf16 = Buffer.from(`\uFEFF${text}`, 'utf16le')
  const dir = t.testdir({
    'utf8.yml': `\uFEFF${text}`,
    'le.yml': utf16,
    'be.yml': Buffer.from(utf16).swap16(),
    'mac.yml': text.replaceAll('\n', ''),
  })
  for (const name of ['utf8.yml', 'le.yml', 'be.yml', 'mac.yml']) {
    t.match((await loadStack(join(dir, name), { stack: 's' })).services, [{ task: { command: ['café'] } }], name)
  }
})

t.test('whatever the files hold, only an error with file and line is thrown', async () => {
  const piece = fc.constantFrom(
    ...[
      'services:',
      '\n  a:',
      '\n    ',
      'command: x',
      'extends: a',
      'extends: {file: b, service: a}',
      'env_file: b',
      'include: b',
      'environment: [A]',
    ],
    ...['profiles: [x]', '${V}', '!reset ', ': ', '- ', '&a ', '*a', '{', '}', '\u0000', '\uFFFD', '=', '"', "'"],
  )
  const text = fc.array(piece, { maxLength: 12 }).map((pieces) => Buffer.from(pieces.join('')))
  const bytes = fc.oneof(text, text, fc.uint8Array({ maxLength: 20 }))
  await fc.assert(
    fc.property(bytes, bytes, async (first, other) => {
      const read = async (file: string): Promise<Uint8Array> => (file === '/s/a.yml' ? first : other)
      try {
        await loadStack('/s/a.yml', { stack: 's', read })
      } catch (error) {
        if (!isSkeinError(error, 'ERR_SKEIN_INVALID_STACK') || !error.message.includes('nothing was created')) throw error
      }
    }),
    { numRuns: 500 },
  )
})
