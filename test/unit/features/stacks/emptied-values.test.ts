// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are Compose's variables
/** Tests which deploys are refused because an unset variable would empty a value that a service has. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { loadStack } from '../../../../lib/features/stacks/compose/index.js'
import { originOf } from '../../../../lib/features/stacks/compose/load-from.js'
import { rejectEmptiedValues } from '../../../../lib/features/stacks/deploy/emptied-values.js'

t.test('an unset variable may not empty a running value, and blocks no other change', async (t) => {
  const envFiles = { '.env': 'URL=db://u:${PW}@db\nSAME=${PW}\n', 'web.env': 'KEY=${PW}\n', 'bare.env': 'PW\n' }
  const cwd = t.testdir(envFiles)
  const load = (web: object, env: Record<string, string>) => {
    writeFileSync(join(cwd, 'compose.yaml'), JSON.stringify({ services: { web: { image: 'web', ...web } } }))
    return loadStack('compose.yaml', { stack: 'shop', cwd, env })
  }
  const isRefused = async (was: object, env: Record<string, string>, now: object, nextEnv: Record<string, string> = {}) => {
    const [before, after] = [await load(was, env), await load(now, nextEnv)]
    const updates = after.services.map((spec, at) => ({ spec, current: { spec: before.services[at] ?? spec } }))
    try {
      rejectEmptiedValues(originOf(after)?.blanks ?? [], updates)
      return false
    } catch (error) {
      t.match(error, { code: 'ERR_SKEIN_PRECONDITION', detail: { reason: 'variable-unset', name: 'PW' } })
      return true
    }
  }
  for (const web of [
    { environment: { KEY: '${PW}' } },
    { environment: { 'a.b': '$PW' } },
    { environment: ['KEY=${PW}'] },
    { environment: ['PW'] },
    { environment: { KEY: 'db://u:${PW}@db' } },
    { environment: { KEY: '${URL}' } },
    { environment: { KEY: '${SAME}' } },
    { env_file: 'web.env' },
    { env_file: 'bare.env' },
    { command: 'redis-server --requirepass "${PW}" --save 60' },
    { command: 'redis-server --requirepass ${PW}' },
    { command: ['serve', '--password', '${PW}'] },
    { volumes: ['/srv/${PW}:/data'] },
    { labels: { 'auth.users': '${PW}' } },
  ]) {
    t.ok(await isRefused(web, { PW: 'secret' }, web), JSON.stringify(web))
    t.notOk(await isRefused(web, {}, { ...web, image: 'web:2' }), 'it was unset before too')
    t.notOk(await isRefused(web, { PW: 'secret' }, web, { PW: '' }), 'it is empty on purpose')
  }
  const env = (environment: object) => ({ environment })
  t.ok(await isRefused(env({ A: 'u:${PW}@db/one' }), { PW: 'secret' }, env({ A: 'u:${PW}@db/two' })), 'the rest changes too')
  t.notOk(await isRefused(env({ A: '${PW}' }), { PW: 'secret' }, env({ A: '${PW:-}' })))
  t.notOk(await isRefused(env({ A: '${PW}', B: 'x', C: 'y' }), {}, env({ A: '${PW}', B: '' })), 'other values are emptied')
  t.notOk(await isRefused({ command: 'serve -v --port 1 ${PW}' }, {}, { command: 'serve --port 1 ${PW}' }))
})
