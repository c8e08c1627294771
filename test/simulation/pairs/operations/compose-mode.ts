/**
 * Operations for the pairwise tests on a stack in Compose mode, which runs on one node with a host port and a bind mount. The
 * stack is updated from another checkout, rolled back, moved or removed, and must keep its data.
 *
 * `meanwhile` runs the overlapping operation, `operator.insist` retries a call until it succeeds, and `checker.finds` reports a
 * violation.
 */
import { loadStack } from '../../../../lib/features/stacks/compose/index.js'
import { modeLabels } from '../../../../lib/model/stacks/stack-mode.js'
import { isRunning } from '../../drill/simulated/engine.js'
import { type HostName, hostAfter } from '../../drill/steps.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Meanwhile, Operation } from './operation.js'

export const composeMode = {
  'compose-mode': { methods: ['releases.submit'], shape: 'start-first', play },
  'stack-move': { methods: ['stacks.move'], shape: 'start-first', play: playMove },
  'compose-down': { methods: ['stacks.down'], shape: 'start-first', play: playDown },
  'partial-deploy': { methods: ['releases.begin'], shape: 'start-first', play: playPartial },
  'container-reuse': { methods: ['services.discardContainers'], shape: 'start-first', play: playReuse },
} satisfies Record<string, Operation>

/** Loads a Compose file whose `db` runs version `edition`. Each edition comes from a different checkout directory. */
async function filesOf(stack: string, port: number, edition: number, others = {}) {
  const db = {
    image: `registry.test/side:v${edition}-good`,
    ports: [`${port}:80`],
    volumes: ['./data:/data'],
    // No real disk is read in virtual time.
    'x-skein-send': false,
    deploy: { update_config: { monitor: '1s' } },
  }
  const read = async (path: string) => Buffer.from(path.endsWith('.yaml') ? JSON.stringify({ services: { db, ...others } }) : '')
  return { loaded: await loadStack(`/checkout-${edition}/${stack}/compose.yaml`, { stack, read }) }
}

/** A deploy from a second checkout and a rollback must keep the stack on its node, with its data in the first checkout. */
async function play(sim: PairSimulation, meanwhile: Meanwhile): Promise<void> {
  const { operator, cluster, checker } = sim
  const serial = sim.serial()
  const [stack, port] = [`blog${serial}`, 10_000 + (serial % 10_000)]
  const labels = async () => (await operator.insist(() => cluster.services.get(`${stack}_db`))).spec.labels
  const first = await filesOf(stack, port, 1)
  await operator.insist(() => cluster.stacks.deploy(first, { mode: 'compose', wait: false }), stack)
  const owner = (await labels())?.[modeLabels.node] ?? ''
  sim.ledger.stackHosts.set(stack, owner)
  const runAndCheck = async (label: string, command: () => Promise<unknown>): Promise<void> => {
    sim.record(`$ stack ${label} ${stack}, in Compose mode on ${owner}`)
    await operator.insist(command, stack)
    const locations = sim.hosts.flatMap(({ name, engine }) =>
      [...engine.data.keys()].filter((path) => path.includes(`/${stack}/`)).map((path) => `${name}:${path}`),
    )
    if (locations.some((location) => location !== `${owner}:/checkout-1/${stack}/data`))
      checker.finds({ promise: 'data', text: `${stack} has its data in ${locations.join(' and ')}` })
    if ((await labels())?.[modeLabels.node] !== owner)
      checker.finds({ promise: 'settings', text: `${stack} forgets its mode or its node` })
  }
  await runAndCheck('follow', () => cluster.stacks.follow(stack))
  await Promise.all([runAndCheck('deploy', async () => await cluster.stacks.deploy(await filesOf(stack, port, 2))), meanwhile()])
  await runAndCheck('rollback', () => cluster.stacks.rollback(stack))
  await operator.insist(() => cluster.stacks.remove(stack, { requestId: stack }))
}

async function playMove(sim: PairSimulation, meanwhile: Meanwhile): Promise<void> {
  const { operator, cluster, checker, ledger } = sim
  const { stack, owner: from } = await deployNewStack(sim)
  const [to, path] = [hostAfter(from), `/checkout-1/${stack}/data`]
  sim.record(`$ stack move ${stack} from ${from} to ${to}`)
  ledger.destinations.set(stack, to)
  await Promise.all([operator.insist(() => cluster.stacks.move(stack, to), stack), sim.sleep(200).then(meanwhile)])
  ledger.stackHosts.set(stack, to)
  // The old spec still names the old host.
  await operator.insist(() => cluster.services.restart(`${stack}_db`, { wait: true }), stack)
  const runsOn = (name: HostName) => [...sim.host(name).engine.containers].some((each) => each.source === path && isRunning(each))
  if (runsOn(from) || !sim.host(to).engine.data.has(path))
    checker.finds({ promise: 'data', text: `${stack} has not moved from ${from} to ${to} with its data` })
  await operator.insist(() => cluster.stacks.remove(stack, { requestId: stack }))
}

/** An upgrade by `down` and `up` from another checkout, and then a rollback. */
async function playDown(sim: PairSimulation, meanwhile: Meanwhile): Promise<void> {
  const { operator, cluster, checker } = sim
  const { stack, port, owner } = await deployNewStack(sim)
  // Checks that `db` runs this version on its original data. An empty version means that nothing may run.
  const expect = async (version: string): Promise<void> => {
    const found = sim.running(`${stack}_db`).map(({ program, source }) => `${program.version} on ${source}`)
    if (found.join() !== (version && `${version} on /checkout-1/${stack}/data`))
      checker.finds({ promise: 'evidence', text: `${stack} runs "${found}" instead of "${version}"` })
    if (!sim.host(owner).engine.data.has(`/checkout-1/${stack}/data`))
      checker.finds({ promise: 'data', text: `${stack} has lost its data on ${owner}` })
  }
  sim.record(`$ compose down ${stack}`)
  const down = operator.insist(() => cluster.stacks.remove(stack, { keepHistory: true }), stack)
  await Promise.all([down.then(() => expect('')), meanwhile()])
  sim.record(`$ compose up ${stack}`)
  await operator.insist(async () => await cluster.stacks.deploy(await filesOf(stack, port, 2), { pull: 'missing' }), stack)
  await expect('v2-good')
  await operator.insist(() => cluster.stacks.rollback(stack, { to: 1 }), stack)
  await expect('v1-good')
  await operator.insist(() => cluster.stacks.remove(stack, { requestId: stack }))
}

/** The files change both services, and only the web server is deployed. */
async function playPartial(sim: PairSimulation, meanwhile: Meanwhile): Promise<void> {
  const { operator, cluster, checker } = sim
  const web = (edition: number) => ({
    web: { image: `registry.test/side:v${edition}-good`, depends_on: ['db'], deploy: { update_config: { monitor: '1s' } } },
  })
  const { stack, port } = await deployNewStack(sim, web(1))
  const files = await filesOf(stack, port, 2, web(2))
  sim.record(`$ compose up --no-deps web, of ${stack}`)
  const deploy = () => cluster.stacks.deploy(files, { services: ['web'], dependencies: false, prune: true })
  await Promise.all([operator.insist(deploy, stack), meanwhile()])
  const { services } = await operator.insist(() => cluster.stacks.get(stack))
  const found = services.map(({ spec }) => /v\d/.exec(spec.task.image ?? '')?.[0]).join()
  if (found !== 'v1,v2') checker.finds({ promise: 'settings', text: `db and web of ${stack} have ${found}` })
  await operator.insist(() => cluster.stacks.remove(stack, { requestId: stack }))
}

/** A container's writable layer survives a restart and a stop, but not `--force-recreate`. */
async function playReuse(sim: PairSimulation, meanwhile: Meanwhile): Promise<void> {
  const { operator, cluster, checker } = sim
  const { stack, port, owner } = await deployNewStack(sim)
  const { id } = await operator.insist(() => cluster.services.get(`${stack}_db`))
  // The containers that the simulated engine keeps for reuse by this service. An unchanged name means an unchanged writable
  // layer.
  const layers = () => sim.host(owner).engine.retained.flatMap(({ service, name }) => (service === id ? name : []))
  const first = layers().join()
  const runAndCheck = async (label: string, command: () => Promise<unknown>, isRetained: boolean): Promise<void> => {
    sim.record(`$ compose ${label}, of ${stack}`)
    await operator.insist(command, stack)
    if (layers().length !== 1 || (layers().join() === first) !== isRetained)
      checker.finds({ promise: 'data', text: `${stack} had the container "${first}", and has "${layers()}" after ${label}` })
  }
  await Promise.all([runAndCheck('restart', () => cluster.stacks.restart(stack), true), meanwhile()])
  await runAndCheck('stop', () => cluster.stacks.stop(stack), true)
  await runAndCheck('start', () => cluster.stacks.start(stack), true)
  const files = await filesOf(stack, port, 1)
  await runAndCheck('up --force-recreate', () => cluster.stacks.deploy(files, { recreate: true }), false)
  await operator.insist(() => cluster.stacks.remove(stack, { requestId: stack }))
}

async function deployNewStack(sim: PairSimulation, others = {}) {
  const { operator, cluster, ledger } = sim
  const serial = sim.serial()
  const [stack, port] = [`blog${serial}`, 10_000 + (serial % 10_000)]
  const files = await filesOf(stack, port, 1, others)
  await operator.insist(() => cluster.stacks.deploy(files, { mode: 'compose', wait: false }), stack)
  const owner = (await operator.insist(() => cluster.services.get(`${stack}_db`))).spec.labels?.[modeLabels.node] as HostName
  ledger.stackHosts.set(stack, owner)
  await operator.insist(() => cluster.stacks.follow(stack), stack)
  return { stack, port, owner }
}
