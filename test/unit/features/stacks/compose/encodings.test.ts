/** Tests that each file of a project is either read as it was meant, or refused by name. */
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { openContext } from '../../../../../lib/features/images/index.js'
import { loadStack } from '../../../../../lib/features/stacks/compose/index.js'

const powerShell = (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le')
const unmarked = (text: string) => Buffer.from(text, 'utf16le')
const latin1 = (text: string) => Buffer.from(text, 'latin1')

t.test('a stack whose name cannot be read gets no other name', async (t) => {
  const load = (dotEnv: Buffer) => {
    const dir = t.testdir({ 'compose.yaml': 'services: { web: { command: sleep 1 } }', '.env': dotEnv })
    return loadStack([join(dir, 'compose.yaml')], {})
  }
  const line = 'COMPOSE_PROJECT_NAME=shop\r\n'
  t.equal((await load(powerShell(line))).name, 'shop')
  await t.rejects(load(unmarked(line)), /\.env.*NUL bytes/)
  await t.rejects(load(Buffer.concat([Buffer.from(line), unmarked('TOKEN=1\r\n')])), /\.env.*NUL bytes/)
  await t.rejects(load(latin1('COMPOSE_PROJECT_NAME=café\n')), /\.env.*save the file as UTF-8/)
})

t.test('a seccomp profile with invalid bytes is refused', async (t) => {
  const dir = t.testdir({
    'compose.yaml': 'services: { web: { image: app, security_opt: ["seccomp=p.json"] } }',
    'p.json': latin1('{ "defaultAction": "café" }'),
  })
  await t.rejects(loadStack([join(dir, 'compose.yaml')], {}), /p\.json is not UTF-8 in line 1/)
})

t.test('a build never uploads a file because its .dockerignore was misread', async (t) => {
  for (const place of ['disk', 'memory']) {
    const pack = async (more: Record<string, Buffer>) => {
      const files = { Dockerfile: 'FROM scratch', '.env': 'hunter2', ...more }
      return String(await buffer((await openContext({ context: place === 'disk' ? t.testdir(files) : files })).pieces))
    }
    t.match(await pack({}), 'hunter2')
    for (const file of [powerShell('.env\r\n'), latin1('# café\n.env')])
      t.notMatch(await pack({ '.dockerignore': file }), 'hunter2')
    await t.rejects(pack({ '.dockerignore': unmarked('.env') }), /\.dockerignore has NUL bytes/)
    await t.rejects(pack({ '.dockerignore': latin1('.env\nclés') }), /\.dockerignore is not UTF-8 in line 2/)
    t.match(await pack({ Dockerfile: powerShell('FROM busybox') }), 'FROM busybox')
  }
})
