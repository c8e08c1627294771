/**
 * Tests what the CLI prints for rollbacks and drain plans, and what a rollback does to a route's access rule (a "guard"). Only
 * `--revert-access-rules` removes it, with a warning.
 */
import '../../../support/short-watch.js'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { systemClock, systemRandom } from '../../../../lib/base/system.js'
import { connect } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { freshDir, startPeer } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'

const dir = freshDir(t)
const { services } = await startPeer(t, { dir: join(dir, 'a'), httpPort: await freePort() })
const server = [
  process.execPath,
  '-e',
  'if (process.env.V === "bad") process.exit(1); require("http").createServer().listen(process.env.PORT)',
]
const allow = ['10.0.0.0/8']
const accessRuleFlags = (host: string): string => `--route-rm ${host} --route-add host=${host},allow=${allow}`
const allowOf = async (name: string) => (await services.get(name)).spec.routes?.[0]?.allow

async function skein(commandLine: string) {
  const deps = fakeDeps({ cwd: dir, env: { SKEIN_DIR: join(dir, 'a') }, clock: systemClock, random: systemRandom, connect })
  return { code: await run(deps, commandLine), out: deps.out(), err: deps.err() }
}

t.test('each rollback of a service prints its changes, without secret values', async (t) => {
  await services.create({ name: 'web', task: { command: server }, routes: [{ host: 'web.test' }] }, { wait: true })
  await skein(`service update web --env-add V=hush ${accessRuleFlags('web.test')},request-header=Key:hush`)
  const warning = 'web: the guard allow comes off route web.test/'
  t.strictSame((await services.versions('web', { changes: true }))[1]?.warningsOnRollback, undefined)
  const { out, err } = await skein('service rollback web --revert-access-rules --format json')
  for (const text of ['- env V', 'route ', `warning: ${warning}`]) t.match(err, text)
  t.notMatch(err, 'hush')
  t.strictSame(JSON.parse(out).rollout.warnings, [warning])

  t.match(await skein(`service update web --env-add V=bad ${accessRuleFlags('web.test')}`), {
    code: 3,
    err: /returns to version 3\n- env V/,
  })
  t.strictSame(await allowOf('web'), allow)

  // Leaves the rollout waiting for manual promotion, so that it can be aborted.
  await skein('service update web --env-add V=next --canary-promote manual --detach')
  t.match(await skein('rollout abort web'), { code: 0, err: /- env V.*canary-promote/s })
})

t.test('a stack keeps an access rule that was added later, unless a deploy or rollback is told to revert it', async (t) => {
  const deploy = (V: string, flags = '') => {
    const web = { command: server, environment: { V }, 'x-skein-routes': [{ host: 'shop.test' }] }
    writeFileSync(join(dir, 'stack.yaml'), JSON.stringify({ services: { web } }))
    return skein(`stack deploy -c ${join(dir, 'stack.yaml')} shop${flags}`)
  }
  t.match(await deploy('good'), { code: 0 })
  await skein(`service update shop_web ${accessRuleFlags('shop.test')}`)
  t.match(await deploy('bad'), { err: /allow of route shop.test.*--revert-access-rules.*nothing was changed/ })
  t.match(await deploy('bad', ' --revert-access-rules'), { code: 3, err: /shop_web returns to version 1\n~ env V/ })
  t.strictSame(await allowOf('shop_web'), allow)
  t.match(await skein('stack rollback shop'), { code: 0 })
  t.strictSame(await allowOf('shop_web'), allow)
  t.match(await skein('stack rollback shop --revert-access-rules'), {
    code: 0,
    err: /guard allow comes off route shop.test.*shop_web: . route/s,
  })
  t.equal(await allowOf('shop_web'), undefined)
})

t.test("a drain's plan has a line for each step", async (t) => {
  const node = (await skein('node ls --quiet')).out.trim()
  t.match((await skein(`node drain ${node} --plan`)).out, /^web: update\n +1\. /m)
})
