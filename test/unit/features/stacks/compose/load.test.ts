/** Tests how `loadStack` reads a Compose file from disk, and its errors for files that are invalid or unreadable. */
import { execFileSync } from 'node:child_process'
import { chmod, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { loadStack } from '../../../../../lib/features/stacks/compose/index.js'
import { needsPrograms } from '../../../../support/programs.js'

const noPipes = process.platform === 'win32' ? 'no named pipes here' : needsPrograms('mkfifo').skip

t.test('reads the file and the .env beside it; the given environment wins', async (t) => {
  const dir = t.testdir({
    'stack.yaml': 'services: {web: {command: "run $A $B", working_dir: .}}',
    '.env': 'A=file\nB=file',
  })
  const stack = await loadStack(join(dir, 'stack.yaml'), { stack: 'shop', env: { A: 'shell' } })
  t.match(stack, { name: 'shop', file: join(dir, 'stack.yaml'), notHonoured: [], warnings: [] })
  t.match(stack.services, [{ name: 'shop_web', task: { command: ['run', 'shell', 'file'], workingDir: dir } }])
})

t.test('a refusal names the file, every line and every key path, and says that nothing was created', async (t) => {
  const dir = t.testdir({ 'stack.yaml': 'services:\n  web:\n    comand: x\n    deploy: {replicas: many}\n' })
  const file = join(dir, 'stack.yaml')
  await t.rejects(loadStack(file, { stack: 'shop' }), {
    code: 'ERR_SKEIN_INVALID_STACK',
    detail: { file, line: 2, path: 'services.web.command' },
    message: [
      `${file}: 3 problems, nothing was created`,
      '  stack.yaml:2  services.web.command: missing: the process driver has nothing to run; give `command`, as `command: node server.mjs`',
      '  stack.yaml:3  services.web.comand: unknown key; did you mean `command`?',
      '  stack.yaml:4  services.web.deploy.replicas: expected a whole number from 0, got "many"',
    ].join('\n'),
  })
})

t.test('a file that cannot be used is refused by name', async (t) => {
  const dir = t.testdir({
    'binary.yaml': Buffer.from([0xff, 0xfe, 0x00]),
    'large.yaml': `# ${'x'.repeat(1_100_000)}`,
    folder: {},
    'old.yaml': Buffer.from('services:\n  a: {command: café}\n', 'latin1'),
  })
  const cases = [
    ['missing.yaml', /missing\.yaml: cannot be read \(there is no such file\); nothing was created/],
    ['folder', /it is a directory/],
    ['binary.yaml', /not UTF-8/],
    ['large.yaml', /larger than 1048576 bytes/],
    ['old.yaml', /old\.yaml: is not UTF-8 in line 2; save the file as UTF-8/],
  ] as const
  for (const [name, message] of cases) {
    await t.rejects(loadStack(join(dir, name), { stack: 'shop' }), { code: 'ERR_SKEIN_INVALID_STACK', message }, name)
  }
})

t.test(
  'reading an endless file stops at the size limit',
  { skip: process.platform === 'win32' && 'no such device' },
  async (t) => {
    await t.rejects(loadStack('/dev/zero', { stack: 'shop' }), {
      code: 'ERR_SKEIN_INVALID_STACK',
      message: /larger than 1048576/,
    })
  },
)

t.test('a stack file, its .env and its configs may each be a pipe', { skip: noPipes }, async (t) => {
  const dir = t.testdir()
  const pipes = {
    'stack.yaml': 'services: {web: {command: "run $A", configs: [app]}}\nconfigs: {app: {file: ./app.conf}}',
    '.env': 'A=piped',
    'app.conf': 'x'.repeat(100_000),
  }
  const written = Object.entries(pipes).map(([name, text]) => {
    execFileSync('mkfifo', [join(dir, name)])
    return writeFile(join(dir, name), text)
  })
  const stack = await loadStack(join(dir, 'stack.yaml'), { stack: 'shop' })
  await Promise.all(written)
  t.match(stack.services, [{ task: { command: ['run', 'piped'] } }])
  t.equal(Buffer.from(stack.configs[0]?.data ?? []).toString(), pipes['app.conf'])
})

t.test('an unreadable file fails with permission denied', async (t) => {
  const file = join(t.testdir({ 'stack.yaml': 'services: {}' }), 'stack.yaml')
  await chmod(file, 0o000)
  // Root reads everything, so under root the test switches to another user.
  const own = process.geteuid?.() ?? 0
  process.seteuid?.(own === 0 ? 65534 : own)
  const loading = loadStack(file, { stack: 'shop' }).finally(() => process.seteuid?.(own))
  await t.rejects(loading, { code: 'ERR_SKEIN_INVALID_STACK', message: /permission denied/ })
})

t.test('a stack name must be a valid prefix for service names', async (t) => {
  for (const stack of ['', '-a', 'a b', 'a.b', 'x'.repeat(64)]) {
    await t.rejects(
      loadStack('stack.yaml', { stack }),
      { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'stack' } },
      `"${stack}"`,
    )
  }
})
