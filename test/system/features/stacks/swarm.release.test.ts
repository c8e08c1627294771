/**
 * Deploys the same stack files to Docker Swarm and to skein, on the same three engines, and compares the results. A `Case` has a
 * part of a stack file, and functions that observe the deployed services. A `Side` is one tool's deployed stack. An observation
 * may differ only if skein's deploy output mentions the difference, or test/unit/features/stacks/swarm/table.ts lists it as harmless.
 */
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { enterLab, eventually, type TestEngine } from '../../../support/engine.js'
import { cliFile, upInLab } from '../../../support/lab-peer.js'
import { containerCases } from '../../../unit/features/stacks/swarm/container-cases.js'
import { lifecycleCases, lifeScript } from '../../../unit/features/stacks/swarm/lifecycle-cases.js'
import { networkCases } from '../../../unit/features/stacks/swarm/network-cases.js'
import { type Case, idle, image, Side } from '../../../unit/features/stacks/swarm/side.js'
import { harmless } from '../../../unit/features/stacks/swarm/table.js'

/** Debian's Docker CLI does not support jobs in stack files, so the test needs another build. */
const clientDir = '/usr/local/lib/skein-test-docker-cli/bin'
if (!existsSync(clientDir)) {
  console.log(`TAP version 14\nok 1 - the comparison with Swarm # SKIP not installed: ${clientDir}/docker\n1..1`)
  process.exit(0)
}
const lab = await enterLab()
process.env.PATH = `${clientDir}:${process.env.PATH}`
t.setTimeout(1_500_000)

type Tool = 'swarm' | 'skein'
type Cases = Readonly<Record<string, Case>>

const engines = await Promise.all([1, 2, 3].map(() => lab.addMachine().startEngine()))
const [first, ...others] = engines as [TestEngine, ...TestEngine[]]
await first.importBusybox(image, { files: { '/bin/life': lifeScript } })
await lab.startRegistry()
// A digest saves a request to the registry for each service.
const pinned = `${image}@${/sha256:\w+/.exec(await cli('swarm', `push ${image}`))?.[0]}`
for (const { socket } of others) await cli('swarm', `-H unix://${socket} pull ${image}`)
// Test peers usually listen on port 7946, which Swarm needs for its gossip.
const listen = ({ machine }: TestEngine) => ['--listen', `${machine.address}:7470`]
const manager = await upInLab(first, 'h1', listen(first))
const workers = await Promise.all(
  others.map((engine, at) => upInLab(engine, `h${at + 2}`, [...listen(engine), '--join', manager.invite!.worker])),
)
t.teardown(() =>
  Promise.all([...[manager, ...workers].map((peer) => peer.end('SIGKILL')), ...engines.map((each) => each.kill())]),
)
await prepareClusters()

t.test('containers and networks', (t) => compare(t, 'a', { ...containerCases, ...networkCases }))
t.test('lifecycles', (t) => compare(t, 'b', lifecycleCases))

t.test('skein rejects templates that only Swarm expands, and gives the line and an alternative', async (t) => {
  const app = { ...idle, environment: { A: '{{if eq .Task.Slot "1"}}first{{end}}' }, configs: ['c'], deploy: { replicas: 0 } }
  const file = () => ({ services: { app }, configs: { c: { file: './text', template_driver: 'golang' } } })
  const cases = [{ file, files: { text: '{{ env "HOME" }}' } }]
  const side = new Side('templated', lab.dir(), engines)
  await deploy('swarm', side, cases, 1)
  await t.rejects(
    deploy('skein', side, cases, 1),
    /compose.yaml:\d+ .*environment.A.*entrypoint.*\n.*compose.yaml:\d+ .*template_driver.*entrypoint/,
  )
})

async function run(program: string, args: readonly string[], more: NodeJS.ProcessEnv = {}): Promise<string> {
  const env = { ...process.env, DOCKER_HOST: `unix://${first.socket}`, SKEIN_DIR: `${first.dir}/h1`, ...more }
  const { stdout, stderr } = await promisify(execFile)(program, args, { env, cwd: more.DIR })
  return (stdout + stderr).trim()
}

function cli(tool: Tool, line: string, env?: NodeJS.ProcessEnv): Promise<string> {
  return tool === 'swarm' ? run('docker', line.split(' '), env) : run(process.execPath, [cliFile, ...line.split(' ')], env)
}

async function prepareClusters(): Promise<void> {
  // The isolated test environment has its own /run, so this does not affect the host.
  symlinkSync(first.socket, '/run/docker.sock')
  await cli('swarm', `swarm init --advertise-addr ${first.machine.address}`)
  const token = await cli('swarm', 'swarm join-token -q worker')
  for (const { socket } of others)
    await cli('swarm', `-H unix://${socket} swarm join --token ${token} ${first.machine.address}:2377`)
  for (const [at, { docker }] of engines.entries()) {
    const [host, zone] = [`host=h${at + 1}`, `zone=${at < 2 ? 'a' : 'b'}`]
    await cli('swarm', `node update --label-add ${host} --label-add ${zone} ${(await docker.info()).Swarm.NodeID}`)
    await cli('skein', `node label h${at + 1} ${host} ${zone}`)
  }
  const file = `${lab.dir()}/outside`
  writeFileSync(file, 'outside')
  for (const tool of ['swarm', 'skein'] as const)
    for (const kind of ['secret', 'config']) await cli(tool, `${kind} create outside ${file}`)
  await cli('swarm', 'volume create outside')
  await cli('swarm', 'network create -d overlay outside-swarm')
  await cli('skein', 'network create outside-skein')
}

/** Merges the cases into one stack file, and deploys it. `version` is 1 for the first deploy, and 2 for the update. */
function deploy(
  tool: Tool,
  { stack, dir }: Side,
  cases: readonly Pick<Case, 'file' | 'files'>[],
  version: number,
): Promise<string> {
  const sections: Record<string, object> = {}
  for (const each of cases) {
    for (const [name, definitions] of Object.entries(each.file(version))) sections[name] = { ...sections[name], ...definitions }
    for (const [name, content] of Object.entries(each.files ?? {})) {
      mkdirSync(dirname(`${dir}/${name}`), { recursive: true })
      writeFileSync(`${dir}/${name}`, content)
    }
  }
  writeFileSync(`${dir}/compose.yaml`, JSON.stringify({ version: '3.9', ...sections }, null, 2).replaceAll(image, pinned))
  const flags = tool === 'swarm' ? '--detach --resolve-image never' : '--detach'
  return cli(tool, `stack deploy ${flags} -c compose.yaml ${stack}`, { DIR: dir, OUTSIDE: `outside-${tool}` })
}

/**
 * Deploys, updates and removes the stack `TOOL-BATCH`. Returns each observation as JSON under `case/key`, and the output of
 * skein's first deploy.
 */
async function deployAndObserve(tool: Tool, batch: string, cases: Cases) {
  const side = new Side(`${tool}-${batch}`, lab.dir(), engines)
  const seen = new Map<string, string>()
  mkdirSync(`${side.dir}/journal`)
  for (const [at, step] of (['observe', 'observeUpdate'] as const).entries()) {
    if (!Object.values(cases).some((each) => step in each)) continue
    const output = await deploy(tool, side, Object.values(cases), at + 1)
    if (tool === 'skein' && at === 0) side.output = output
    const observing = Object.entries(cases).map(async ([name, each]) => {
      for (const [key, value] of Object.entries((await each[step]?.(side)) ?? {}))
        seen.set(`${name}/${key}`, JSON.stringify(value ?? null).replaceAll(side.stack, 'STACK'))
    })
    await Promise.all(observing).catch(async (error: unknown) => {
      t.comment(await cli(tool, `stack ps ${side.stack}`))
      throw error
    })
  }
  await cli(tool, `stack rm ${side.stack}`)
  await eventually('the stack is gone', async () => (await side.containers('[a-z]+')).length === 0)
  return { seen, output: side.output }
}

/**
 * Each observation must equal Swarm's, unless it is a known difference. A known one must still differ, so that the lists stay
 * current. A case's `named` gives the message by which skein's deploy must announce it.
 */
async function compare(test: Pick<typeof t, 'equal' | 'not' | 'match'>, batch: string, cases: Cases): Promise<void> {
  const [swarm, skein] = [await deployAndObserve('swarm', batch, cases), await deployAndObserve('skein', batch, cases)]
  for (const [id, expected] of [...swarm.seen].sort(([a], [b]) => a.localeCompare(b))) {
    const [name = '', key = ''] = id.split('/')
    const [found, message] = [skein.seen.get(id), cases[name]?.named?.[key]]
    if (message !== undefined) test.match(skein.output, message, `the deploy names ${id}`)
    if (message === undefined && !harmless.some(({ covers }) => covers.includes(id)))
      test.equal(found, expected, `${id}: ${expected}`)
    else test.not(found, expected, `${id} still differs: ${expected} on Swarm, ${found} on skein`)
  }
}
