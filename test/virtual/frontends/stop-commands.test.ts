/**
 * Tests the CLI commands that stop, start and restart stacks and services. `expect` runs a command in this process, and checks
 * its exit code and output. The steps build on each other. The fake `sleep` command runs until it is stopped.
 */
import t from 'tap'
import { fakeDeps, run } from '../../support/cli/fake-deps.js'
import { clock, connect, startPeer } from '../support.js'

const fileOf = (web: string) => `services:
  db: { command: sleep 1 }
  web: { command: ${web}, depends_on: [db] }
  cron: { command: sleep 1, deploy: { mode: replicated-job, x-skein-schedule: '@yearly' } }
  tools: { command: sleep 1, profiles: [tools] }
`

t.test('stop, start and restart give the right output and exit codes, and other commands show the stopped state', async (t) => {
  const peer = await startPeer(t, { listen: '127.0.0.1:0' })
  const cwd = t.testdir({ 'compose.yaml': `name: shop\n${fileOf('sleep 1')}`, 'next.yaml': fileOf('sleep 2') })
  const env = { SKEIN_CONNECT: await peer.invite('manager') }
  const expect = async (line: string, code: number, output: RegExp) => {
    const deps = fakeDeps({ cwd, env, clock, connect })
    t.match([await run(deps, line), deps.out() + deps.err()], [code, output], line)
  }
  await expect('compose stop', 0, /shop: not deployed/)
  await expect('compose restart web', 0, /shop_web: not deployed/)
  await expect('compose start', 1, /skein compose up/)
  await expect('stack stop shop', 1, /no stack "shop"/)
  await expect('stack deploy -c compose.yaml shop', 0, /succeeded/)
  await expect('compose stop tools', 0, /tools: not deployed/)
  await expect('compose stop web nope', 1, /no service "nope"/)
  for (const flag of ['-t 10', '--timeout 10', '--timeout 10s']) await expect(`compose stop ${flag}`, 2, /stop_grace_period/)
  await expect('compose restart -t 1', 2, /stop_grace_period/)
  await expect('compose --timeout 30s stop web tools', 0, /^✔ shop_web stopped\n/)
  await expect('stack ls', 0, /○ 1\/1, 1 stopped/)
  await expect('compose -p shop stop', 0, /✔ shop_db stopped\n= shop_web was stopped already/)
  await expect('stack ls', 0, /○ 0\/0, stopped/)
  await expect('stack services shop', 0, /shop_web +○ 0\/0, stopped/)
  await expect('status', 0, /shop_db: stopped/)
  await expect('task why shop_db', 0, /the service is stopped/)
  await expect('job run shop_cron', 1, /job shop_cron is stopped/)
  await expect('service rebalance', 0, /./)
  await expect('service scale shop_web=2', 0, /stays stopped/)
  await expect('stack export shop --kubernetes', 1, /shop_web is stopped[\s\S]*has an image/)
  await expect('stack deploy -c next.yaml shop', 1, /add --start/)
  await expect('stack plan -c next.yaml shop --start', 0, /shop_db is stopped, and starts/)
  await expect('stack deploy -c next.yaml shop --start', 0, /shop_web converged: 2\/2/)
  await expect('service stop shop_web shop_db', 0, /✔ shop_web stopped\n✔ shop_db stopped/)
  await expect('service start shop_web', 0, /shop_web converged: 2\/2/)
  await expect('compose start web tools', 1, /shop_tools: not deployed/)
  await expect('compose start', 0, /= shop_db is unchanged/)
  await expect('stack stop shop db', 0, /✔ shop_db stopped/)
  await expect('stack rollback shop --start', 0, /release 3 of shop succeeded/)
  await expect('compose restart', 0, /^✔ shop_db restarted\n✔ shop_web restarted\n/)
})
