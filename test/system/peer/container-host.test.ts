/**
 * Tests the systemd unit files in docs/, with a real Docker engine in a sandbox (the lab). `UnitRunner` runs a unit with its user
 * and capabilities, without systemd. A self-fencing container is one that must stop when its node loses contact with the cluster.
 */
import '../../support/short-watch.js'
import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { enterLab, eventually } from '../../support/engine.js'
import { cliOf, containersOf, runIn } from '../../support/engine-cli.js'
import { accounts } from '../../support/unit-file.js'
import { UnitRunner } from '../../support/unit-runner.js'

const lab = await enterLab()
t.setTimeout(600_000)
const root = fileURLToPath(new URL('../../../..', import.meta.url))
const dir = lab.dir()
// The unit's user may be unable to enter the directories of the repository and of Node.
chmodSync(dir, 0o755)
mkdirSync(`${dir}/repository`)
execFileSync('mount', ['--rbind', root, `${dir}/repository`])
writeFileSync(`${dir}/node`, '')
execFileSync('mount', ['--bind', process.execPath, `${dir}/node`])
writeFileSync(`${dir}/skein`, `#!/bin/sh\nexec ${dir}/node ${dir}/repository/dist/npm/cli.js "$@"\n`, { mode: 0o755 })
mkdirSync(`${dir}/state`)
mkdirSync(`${dir}/work`)
execFileSync('mount', ['-t', 'overlay', '-o', `lowerdir=/var/lib,upperdir=${dir}/state,workdir=${dir}/work`, 'state', '/var/lib'])
const engine = await lab.startEngine({ flags: ['--host=unix:///run/docker.sock', `--group=${accounts.docker}`] })
await engine.importBusybox()
const skein = cliOf('/var/lib/skein')

async function start(name: string): Promise<UnitRunner> {
  const unit = new UnitRunner(`${root}/docs/${name}`, `${dir}:/usr/sbin:/usr/bin:/sbin:/bin`)
  unit.start()
  await eventually('the peer is ready', async () => / ready /.test((await skein('node ls')).text))
  return unit
}

const skip = spawnSync('systemd-analyze', ['--version']).status !== 0 && 'not installed: systemd-analyze'
t.test('systemd accepts both units', { skip }, async (t) => {
  for (const name of ['skein.service', 'skein-containers.service']) {
    copyFileSync(`${root}/docs/${name}`, `${dir}/${name}`)
    t.match(spawnSync('systemd-analyze', ['verify', `${dir}/${name}`], { encoding: 'utf8' }), { status: 0, stderr: /^$/ }, name)
  }
})

t.test('under the unit for processes, missing permissions are reported with the unit settings that grant them', async (t) => {
  const unit = await start('skein.service')
  t.teardown(() => unit.stop())
  t.match((await skein('node ls --wide')).text, 'refuses this user; add the user to the group docker')
  t.match(await skein('doctor --host'), {
    code: 1,
    text: /○ rights .*SupplementaryGroups=docker.*\n○ rights .*AmbientCapabilities=CAP_NET_ADMIN CAP_NET_BIND_SERVICE/,
  })
})

t.test('under the unit for containers', async (t) => {
  const unit = await start('skein-containers.service')
  t.teardown(() => unit.stop())

  await t.test('containers, names, secrets and port 80 work', async (t) => {
    t.ok(unit.file.words('After').includes('docker.service'))
    t.match(await skein('doctor --host'), { code: 0 })
    writeFileSync(`${dir}/secret`, 'hello')
    const web = { image: 'busybox', command: 'httpd -f -h /run/secrets', stop_signal: 'SIGKILL', secrets: ['word'] }
    const file = { services: { web: { ...web, ports: ['80:80'] }, app: web }, secrets: { word: { file: 'secret' } } }
    writeFileSync(`${dir}/stack.json`, JSON.stringify(file))
    t.match(await skein(`stack deploy -c ${dir}/stack.json a`), { code: 0 })
    t.equal(await (await fetch('http://127.0.0.1/word', { headers: { connection: 'close' } })).text(), 'hello')
    t.equal(await runIn(engine, 'a_app', 'wget -qO- http://web/word'), 'hello')
  })

  await t.test('neither a process task nor a command executed in it has any capability', async (t) => {
    const none = /CapInh:\s0+\nCapPrm:\s0+\nCapEff:\s0+\nCapBnd:.*\nCapAmb:\s0+\n/
    t.match(await skein('service create --name plain -- sleep 1000'), { code: 0 })
    const pid = execFileSync('busybox', ['pidof', 'sleep'], { encoding: 'utf8' }).trim()
    t.equal(execFileSync('cat', [`/proc/${pid}/cmdline`], { encoding: 'utf8' }), 'sleep\x001000\0')
    t.match(execFileSync('cat', [`/proc/${pid}/status`], { encoding: 'utf8' }), none)
    t.match((await skein('task exec plain -- cat /proc/self/status')).text, none)
  })

  await t.test('a crash ends the self-fencing containers, and no others', async (t) => {
    const create = 'service create --name fenced --self-fence-after 30s --stop-grace-period 0s --image busybox -- sleep 1000'
    t.match(await skein(create), { code: 0 })
    await unit.crash()
    t.same([(await containersOf(engine, 'fenced')).length, (await containersOf(engine, 'a_web')).length], [0, 1])
    // `skein fence` removes the self-fencing containers of a dead peer. The unit has already done so when it stopped.
    t.match(await skein('fence'), { code: 0, text: /removed: 0/ })
  })

  await t.test('with --keep-tasks, port 80 and names outlast a stop, until skein down', async (t) => {
    const page = async () => (await fetch('http://127.0.0.1/word', { headers: { connection: 'close' } })).text()
    unit.start(['--keep-tasks'])
    await eventually('the peer serves again', () => page().catch(() => ''))
    await unit.stop()
    t.equal(await page(), 'hello')
    t.equal(await runIn(engine, 'a_app', 'wget -qO- http://web/word'), 'hello')
    t.match(await skein('down'), { code: 0, text: /no peer was running; containers removed: 2; proxies stopped: 1/ })
    await t.rejects(page())
    t.same(await engine.leftovers(), [])
  })
})
