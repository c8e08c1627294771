// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are Compose's variables
/** Tests that a deploy from a shell without a variable does not empty what a stack runs with. */
import { join } from 'node:path'
import t from 'tap'
import { startCluster } from '../../support.js'

t.test('an unset variable empties neither a running value nor a config, unless the file allows it', async (t) => {
  const { client } = await startCluster(t, { managers: 1, workers: 0 })
  const fileOf = (value: string, content: string) =>
    JSON.stringify({
      services: { web: { 'x-skein-driver': 'inline', command: 'web', environment: { KEY: value }, configs: ['conf'] } },
      configs: { conf: { content } },
    })
  const dir = t.testdir({
    'a.yaml': fileOf('${A}', 'password ${B}\nport 1'),
    'b.yaml': fileOf('${A:-}', 'password ${B:-}\nport 1'),
  })
  const deploy = (file: string, env: Record<string, string>) =>
    client.stacks.deploy({ name: 'shop', file: join(dir, file), env }, { wait: false })
  await deploy('a.yaml', { A: 'one', B: 'two' })
  await t.rejects(deploy('a.yaml', { B: 'two' }), {
    code: 'ERR_SKEIN_PRECONDITION',
    detail: { reason: 'variable-unset', name: 'A' },
  })
  await t.rejects(deploy('a.yaml', { A: 'one' }), {
    code: 'ERR_SKEIN_PRECONDITION',
    detail: { reason: 'variable-unset', name: 'B' },
  })
  t.equal((await client.stacks.history('shop')).items.length, 1)
  await deploy('b.yaml', {})
  t.equal((await client.services.get('shop_web')).spec.task.env?.KEY, '')
})
