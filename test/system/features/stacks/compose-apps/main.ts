/**
 * Checks compatibility with real Compose projects: creates each app's containers with Docker Compose and with skein, and prints
 * the differences. Busybox stand-ins replace the images, and everything runs in an isolated environment (the lab) with its own
 * Docker engine. Fails if a difference comes without a warning, or if more than `differentMax` apps differ.
 *
 * Usage: `node main.js [APP...]`. See the README in this folder.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { composeBlocker, shellOf } from '../../../../support/compose.js'
import { enterLab } from '../../../../support/engine.js'
import { labBlocker } from '../../../../support/lab.js'
import { upInLab } from '../../../../support/lab-peer.js'
import { type Difference, differencesOf } from './compare.js'
import { type ComposeService, importStandIn } from './stand-in.js'

const differentMax = 2
const source =
  process.env.SKEIN_TEST_COMPOSE_APPS ?? fileURLToPath(new URL('../../../../../../../shared/data/compose-apps', import.meta.url))
const named = process.argv.slice(2)
const missing = ['', ...named].map((app) => join(source, app)).find((path) => !existsSync(path))
const blocker =
  labBlocker() ?? composeBlocker() ?? (missing && `${missing} is missing; see test/system/features/stacks/compose-apps/README.md`)
if (blocker !== undefined) {
  console.error(blocker)
  process.exit(2)
}

const lab = await enterLab()
const projects = lab.dir()
cpSync(source, projects, { recursive: true })
// The files bind /var/run/docker.sock, /var/lib/… and /lib/modules, so the lab gets its own.
const ownPaths = `mount -t tmpfs lab /var; ln -s /run /var/run; mkdir upper work
[ -d /lib/modules ] || { mount -t overlay lab -o lowerdir=/usr/lib,upperdir=upper,workdir=work /usr/lib; mkdir /usr/lib/modules; }`
execFileSync('sh', ['-ec', ownPaths], { cwd: lab.dir() })
const [engine, outsider] = [await lab.startEngine(), lab.addMachine()]
const peer = await upInLab(engine, 'h1')
const { run, attempt } = shellOf(engine.socket, `${engine.dir}/h1`)
await run('/', `ln -s ${engine.socket} /run/docker.sock`)

async function containersBy(label: string) {
  const listed = await engine.docker.listContainers({ all: true, filters: { label: [label] } })
  // A container that has completed may be removed meanwhile.
  const found = await Promise.all(
    listed.map(({ Id }) =>
      engine.docker
        .getContainer(Id)
        .inspect()
        .catch(() => undefined),
    ),
  )
  return new Map(found.map((container) => [container?.Config.Labels[label], container]))
}

async function compare(app: string) {
  const dir = join(projects, app)
  // No stand-in can have the digest of a real image.
  await run(dir, "sed -i -E 's/@sha256:[0-9a-f]{64}//' *compose.y*")
  const config = await run(dir, 'docker-compose config --format json')
  const { name: project, services }: { name: string; services: Record<string, ComposeService> } = JSON.parse(config.stdout)
  await importStandIn(engine, Object.values(services))
  await run(dir, 'docker-compose create --no-build --pull never')
  const theirs = await containersBy('com.docker.compose.service')
  await run(dir, 'docker-compose down --volumes --timeout 0')
  const deploy = await attempt(dir, 'skein deploy --yes --mode compose --timeout 5m')
  const ours = await containersBy('skein.service.name')
  const all = Object.entries(services).map(([name, file]) => ({
    name,
    file,
    theirs: theirs.get(name),
    ours: ours.get(`${project}_${name}`),
  }))
  const differences: Difference[] = deploy.code === 0 ? [] : [{ text: `the deploy fails:\n${deploy.text}` }]
  for (const each of all)
    for await (const found of differencesOf(each, { project, all, host: lab.here, outsider }))
      differences.push({ ...found, text: `${each.name} ${found.text}` })
  await attempt(dir, `skein stack rm ${project}`)
  console.log(`${app}: ${differences.map(({ text }) => text).join('; ') || 'same'}`)
  // True if the deploy warned about every difference, naming the Compose key that causes it.
  const isNamed = differences.every(({ key }) => key !== undefined && deploy.stderr.includes(key))
  return { isDeployed: deploy.code === 0, isSame: differences.length === 0, isNamed }
}

const found = readdirSync(projects, { withFileTypes: true }).flatMap((entry) => (entry.isDirectory() ? entry.name : []))
const results: Awaited<ReturnType<typeof compare>>[] = []
for (const app of named.length > 0 ? named : found) results.push(await compare(app))
await peer.end('SIGTERM')
const count = (key: keyof (typeof results)[number]): number => results.filter((each) => each[key]).length
const unnamed = results.length - count('isNamed')
console.log(
  `${count('isDeployed')} of ${results.length} deploy, ${count('isSame')} behave the same, and ${unnamed} differ without a notice`,
)
process.exit(unnamed === 0 && results.length - count('isSame') <= differentMax ? 0 : 1)
