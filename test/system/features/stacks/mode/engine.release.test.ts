/**
 * Tests Compose mode through the CLI, on a real Docker engine in a sandbox (the lab). In this mode a stack mounts its project's
 * folders directly, as under Docker Compose, while Swarm mode uploads a copy. `run` rejects if its shell line fails, and
 * `attempt` does not.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { composeBlocker, shellOf } from '../../../../support/compose.js'
import { enterLab, eventually } from '../../../../support/engine.js'
import { cliMain, containersOf, runIn } from '../../../../support/engine-cli.js'
import { labAddress } from '../../../../support/lab.js'
import { upInLab } from '../../../../support/lab-peer.js'

const lab = await enterLab()
t.setTimeout(900_000)
const engine = await lab.startEngine()
await engine.importBusybox()
const peer = await upInLab(engine, 'h1')
t.teardown(() => peer.end('SIGTERM'))
const peerDir = `${engine.dir}/h1`
const { run, attempt } = shellOf(engine.socket, peerDir)
const timeout = 900_000
const web = { image: 'busybox', init: true, command: 'httpd -f -h /etc' }
/** Runs the CLI under another hostname, as if on a different machine from the node. */
const onLaptop = `unshare --uts sh -c 'hostname laptop; exec "$@"' sh ${process.execPath} ${cliMain}`

function project(name: string, services: object, { dir = lab.dir(), more = {} } = {}): string {
  writeFileSync(join(dir, 'compose.yaml'), JSON.stringify({ name, services, ...more }, null, 1))
  return dir
}

t.test(
  'data in an uploaded copy blocks the switch to Compose mode until the suggested commands have exported it',
  { timeout },
  async (t) => {
    const command = ['sh', '-c', 'echo run >>/data/log; echo run >>/file; rm -f /data/journal; exec sleep 999']
    const dir = project('copy', { db: { ...web, command, volumes: ['./my data:/data', './file:/file'] } })
    await run(dir, 'mkdir "my data"; echo old | tee "my data/log" "my data/journal" file')
    t.match((await run(dir, 'skein deploy --yes')).stderr, './my data, ./file: containers get a copy')
    const rejection = await attempt(dir, 'skein deploy --yes --mode compose')
    t.match(rejection.text, /newer data is in a copy; nothing was changed/)
    const { stderr } = await run(dir, 'skein stack rm copy')
    for (const line of stderr.match(/skein volume export.*/g) ?? []) await run(dir, line)
    for (const line of rejection.text.match(/skein volume rm[^`]*/g) ?? []) await run(dir, line)
    await run(dir, 'skein deploy --yes --mode compose')
    t.equal((await run(dir, 'cat "my data"/* file')).stdout, 'old\nrun\nrun\n'.repeat(2))

    await run(dir, 'skein stack rm copy; mv "my data" gone')
    await run(dir, 'skein deploy --yes --mode compose --detach')
    await eventually('the task waits for its folder', async () =>
      (await run(dir, 'skein stack ps copy --format json')).stdout.includes('my data is missing on h1'),
    )
    t.notOk(existsSync(join(dir, 'my data')), 'a vanished folder is not created again')
    await run(dir, 'skein stack rm copy')
  },
)

t.test(
  "a port moves between the host and the proxy, and a deploy from another machine keeps the node's folders",
  { timeout },
  async (t) => {
    const app = { ...web, command: 'httpd -f -h /www', ports: ['8080:80'], volumes: ['./www:/www:ro', './data:/data'] }
    const dir = project('site', { app })
    const page = async () => await (await fetch(`http://${labAddress}:8080/`, { headers: { connection: 'close' } })).text()
    await run(dir, 'mkdir www; printf node >www/index.html')
    t.match((await run(dir, 'skein deploy --yes --mode compose')).stderr, '8080/tcp on the host, which bypasses ufw')
    t.match((await run(project('site', { app }), `mkdir www data; ${onLaptop} deploy --yes`)).stdout, '= site_app unchanged')
    // In Compose mode, a single replica publishes its port on the host. Two replicas need skein's proxy.
    await run(project('site', { app: { ...app, deploy: { replicas: 2 } } }, { dir }), 'skein deploy --yes')
    t.equal(await page(), 'node')
    await run(dir, 'skein stack rollback site')
    await run(project('site', { app: { ...app, deploy: { replicas: 1 } } }, { dir }), 'skein deploy --yes')
    t.equal(await page(), 'node')
    await run(dir, 'skein deploy --yes --mode swarm')
    t.equal(await page(), 'node')
    await run(dir, 'skein deploy --yes --mode compose; printf edited >www/index.html')
    t.equal(await page(), 'edited')
    await run(dir, 'skein stack rm site')
  },
)

t.test('an interactive deploy prompts for the mode, and joins an existing Docker network', { timeout }, async (t) => {
  await engine.docker.createNetwork({ Name: 'proxy' })
  const dir = project('asked', { web: { ...web, networks: ['proxy'] } }, { more: { networks: { proxy: { external: true } } } })
  const terminal = spawn('script', ['-qec', `${process.execPath} ${cliMain} --dir ${peerDir} deploy`, '/dev/null'], { cwd: dir })
  const ended = once(terminal, 'close')
  let output = ''
  terminal.stdout.on('data', (data) => (output += data))
  for (const [question, answer] of Object.entries({ 'Which mode': 'compose\n', 'Deploy?': 'y\n' })) {
    await eventually(question, () => output.includes(question))
    terminal.stdin.write(answer)
  }
  t.equal((await ended)[0], 0)
  t.match(await runIn(engine, 'asked_web', 'wget -qO- http://asked-web-1/passwd'), /^root:/)
  t.strictSame(
    Object.keys((await engine.docker.getNetwork('proxy').inspect()).Containers ?? {}),
    await containersOf(engine, 'asked_web'),
  )
})

t.test('docker compose ps lists the stack through the socket', { timeout, skip: composeBlocker() ?? false }, async (t) => {
  const path = join(lab.dir(), 'docker.sock')
  const server = spawn(process.execPath, [cliMain, '--dir', peerDir, 'docker-socket', path])
  t.teardown(() => void server.kill())
  await eventually('the socket exists', () => existsSync(path))
  t.match((await shellOf(path, peerDir).run('/', 'docker-compose -p asked ps')).stdout, /asked_web\.1\S+ .* web .* Up /)
})

t.test('after a restart of the engine, servers return and a completed service does not', { timeout }, async (t) => {
  const seed = { ...web, command: ['sh', '-c', 'echo run >>/out/runs'], volumes: ['./out:/out'] }
  const polite = { ...web, command: ['sh', '-c', 'trap "exit 0" TERM; sleep 999 & wait'] }
  const servers = { unset: polite, always: { ...polite, restart: 'always' }, unless: { ...polite, restart: 'unless-stopped' } }
  const dir = project('boot', { seed, ...servers }, { more: { 'x-skein-mode': 'compose' } })
  await run(dir, 'skein deploy --yes')
  t.match((await run(dir, 'skein stack ls')).stdout, /boot .* 3\/3/)
  await engine.kill('SIGTERM')
  await engine.start()
  for (const name of Object.keys(servers))
    await eventually(`${name} runs again`, async () => (await containersOf(engine, `boot_${name}`)).length === 1)
  await run(dir, 'skein deploy --yes')
  t.equal(readFileSync(join(dir, 'out/runs'), 'utf8'), 'run\n')
})
