/**
 * Tests what `skein compose up` and `skein compose logs` print, and when `up` fails. The Docker engine is a fake, the CLI runs in
 * this process, and `pass(ms)` advances virtual time.
 */

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Clock } from '../../../lib/base/clock.js'
import { inlineDriver, type RuntimeDriver } from '../../../lib/index.js'
import type { EngineStore } from '../../../lib/runtime/drivers/engine-store.js'
import { fakeDeps, run } from '../../support/cli/fake-deps.js'
import { clock, connect, eventually, freshDir, pass, startCluster, startPeer } from '../support.js'

const base = {
  image: `registry.test/app@sha256:${'0'.repeat(64)}`,
  command: 'serve 3',
  deploy: { update_config: { monitor: '1s' } },
}

// The inline driver stamps its lines with the real time. A node's clock must not lag behind that, as virtual time could.
await pass(3_600_000)
/** `up` compares the time of a line with its own. */
const cliClock: Clock = {
  now: () => clock.now(),
  after: (...args) => clock.after(...args),
  every: (...args) => clock.every(...args),
  wallMs: Date.now,
}

/** `serve N` and `crash N` print N lines, as `START.LINE`. `probeCode` is the exit code of every health check. */
async function setUp(t: Test) {
  const { client } = await startCluster(t, { managers: 1 })
  const state = { starts: 0, probeCode: 0 }
  const greet = (log: (line: string) => void, lines: number): void => {
    state.starts++
    for (let line = 1; line <= lines; line++) log(`${state.starts}.${line}`)
  }
  const inline = inlineDriver({
    functions: {
      async serve({ log, args, signal }) {
        greet(log, Number(args[0]))
        await once(signal, 'abort')
      },
      async crash({ log, args }) {
        greet(log, Number(args[0]))
        return 1
      },
    },
  })
  const calls: Partial<EngineStore['calls']> = {
    surveyHost: async () => ({ machines: [], networks: [] }),
    listVolumes: async () => [],
  }
  const driver: RuntimeDriver = {
    ...inline,
    name: 'docker',
    abilities: ['images', 'mounts', 'networks', 'exec'],
    store: { calls: calls as EngineStore['calls'], connect() {} },
    prepare: async (task, signal) => Object.assign(await inline.prepare(task, signal), { exec: async () => state.probeCode }),
  }
  await startPeer(t, { name: 'h1', join: await client.invite('worker'), drivers: [driver] })
  await eventually('h1 is ready', async () => (await client.nodes.get('h1')).state === 'ready')
  const env = { SKEIN_CONNECT: await client.invite('manager') }
  const project = (name: string, services: object) => {
    const cwd = freshDir(t)
    writeFileSync(join(cwd, 'compose.yaml'), JSON.stringify({ name, 'x-skein-mode': 'compose', services }))
    const begin = (line: string, tty = false) => {
      const deps = fakeDeps({ cwd, env, clock: cliClock, connect, tty })
      return {
        deps,
        ended: run(deps, `compose ${line}`),
        lines: (): readonly string[] => deps.out().match(/(?<=\| |^)\d+\.\d+$/gm) ?? [],
      }
    }
    const compose = async (line: string) => {
      const { deps, ended, lines } = begin(line)
      return { code: await ended, err: deps.err(), lines: lines() }
    }
    return { begin, compose }
  }
  return { client, state, project }
}

t.test('--tail counts the lines of a replica, however often it has restarted', async (t) => {
  const { project } = await setUp(t)
  const { begin, compose } = project('app', { web: base })
  for (const line of ['up -d', 'restart', 'restart']) await compose(line)
  t.strictSame((await compose('logs --tail 2')).lines, ['3.2', '3.3'])
  t.strictSame((await compose('logs --tail 4')).lines, ['2.3', '3.1', '3.2', '3.3'])
  const following = begin('logs --tail 1 --follow')
  await eventually('it prints', async () => following.lines().length > 0)
  await compose('restart')
  await eventually('it prints the new lines', async () => following.lines().includes('4.3'))
  following.deps.signal('SIGINT')
  await following.ended
  t.strictSame(following.lines(), ['3.3', '4.1', '4.2', '4.3'])

  const pair = project('pair', { web: { ...base, scale: 2 } })
  for (const line of ['up -d', 'restart']) await pair.compose(line)
  t.strictSame((await pair.compose('logs --tail 1')).lines.toSorted(), ['7.3', '8.3'])
})

t.test('up shows the output of a service that is still starting, and erases none of it', async (t) => {
  const { project, state } = await setUp(t)
  state.probeCode = 1
  const db = { ...base, healthcheck: { test: 'check', interval: '1s', start_period: '5m' } }
  const { begin } = project('app', { db, web: { ...base, depends_on: { db: { condition: 'service_healthy' } } } })
  const { deps, ended, lines } = begin('up', true)
  t.teardown(() => deps.signal('SIGPIPE'))
  await pass(20_000)
  t.strictSame(lines(), ['1.1', '1.2', '1.3'])
  state.probeCode = 0
  await eventually('web has printed', async () => lines().length >= 6 && deps.out().includes('succeeded'))
  deps.signal('SIGINT')
  t.equal(await ended, 130)
  t.strictSame(lines(), ['1.1', '1.2', '1.3', '2.1', '2.2', '2.3'])
  t.notMatch(deps.err().split('stopping the services')[0], '\u001b[J')
})

t.test('up shows the whole output of a crash, and only that of the named services', async (t) => {
  const { project } = await setUp(t)
  const { compose } = project('app', { db: base, web: { ...base, command: 'crash 30', depends_on: ['db'] } })
  t.match(await compose('up web'), { code: 4, lines: { 0: '2.1', 29: '2.30', length: 30 } })
})

t.test('up and start fail at once if another service holds a host port', async (t) => {
  const { client, project } = await setUp(t)
  const web = { ...base, ports: ['8080:80'] }
  const [shop, blog] = [project('shop', { web }), project('blog', { web })]
  const taken = (by: string) => ({
    code: 1,
    err: new RegExp(`PORT_IN_USE.*port 8080/tcp is taken on its node by service ${by}_web`),
  })
  t.match(await shop.compose('up -d'), { code: 0 })
  t.match(await blog.compose('up -d'), taken('shop'))
  t.equal((await client.services.list()).items.length, 1, 'nothing was changed')
  t.match(await shop.compose('up -d --force-recreate'), { code: 0 }, 'a service may keep its own port')
  await shop.compose('stop')
  t.match(await blog.compose('up -d'), { code: 0 }, 'a stopped service holds no port')
  for (const line of ['up -d', 'start', 'restart']) t.match(await shop.compose(line), taken('blog'), line)

  const renamed = project('blog', { site: web })
  t.match(await renamed.compose('up -d'), { code: 1, err: /taken on its node by service blog_web.*--remove-orphans/ })
  t.match(await renamed.compose('up -d --remove-orphans'), { code: 0 })
  const twice = project('twice', { a: { ...base, ports: ['81:80'] }, b: { ...base, ports: ['81:80'] } })
  t.match(await twice.compose('up -d'), { code: 1, err: /twice_b: port 81\/tcp is taken on its node by service twice_a/ })
})

t.test('up accepts the flag that a refusal about access rules names', async (t) => {
  const { project } = await setUp(t)
  t.match(await project('app', { web: base }).compose('up -d --revert-access-rules'), { code: 0 })
})
