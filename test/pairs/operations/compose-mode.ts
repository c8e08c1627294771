/** A stack in Compose mode, with a host port and a folder, is updated from another checkout and rolled back, or moved. */
import { loadStack } from '../../../lib/features/stacks/compose/index.js'
import { modeLabels } from '../../../lib/model/stacks/stack-mode.js'
import { isRunning } from '../../drill/simulated/engine.js'
import { type HostName, hostAfter } from '../../drill/steps.js'
import type { World } from '../world/world.js'
import type { Meanwhile, Operation } from './operation.js'

export const composeMode = {
  'compose-mode': { verbs: ['releases.submit'], shape: 'start-first', play },
  'stack-move': { verbs: ['stacks.move'], shape: 'start-first', play: playMove },
} satisfies Record<string, Operation>

async function filesOf(stack: string, port: number, edition: number) {
  const db = {
    image: `registry.test/side:v${edition}-good`,
    ports: [`${port}:80`],
    volumes: ['./data:/data'],
    // No real disk is read in virtual time.
    'x-skein-send': false,
    deploy: { update_config: { monitor: '1s' } },
  }
  const read = async (path: string) => Buffer.from(path.endsWith('.yaml') ? JSON.stringify({ services: { db } }) : '')
  return { loaded: await loadStack(`/checkout-${edition}/${stack}/compose.yaml`, { stack, read }) }
}

async function play(world: World, meanwhile: Meanwhile): Promise<void> {
  const { operator, cluster, judge } = world
  const serial = world.serial()
  const [stack, port] = [`blog${serial}`, 10_000 + (serial % 10_000)]
  const labels = async () => (await operator.insist(() => cluster.services.get(`${stack}_db`))).spec.labels
  const first = await filesOf(stack, port, 1)
  await operator.insist(() => cluster.stacks.deploy(first, { mode: 'compose', wait: false }), stack)
  const home = (await labels())?.[modeLabels.node] ?? ''
  world.ledger.homes.set(stack, home)
  const give = async (words: string, command: () => Promise<unknown>): Promise<void> => {
    world.tell(`$ stack ${words} ${stack}, in Compose mode on ${home}`)
    await operator.insist(command, stack)
    const places = world.hosts.flatMap(({ name, engine }) =>
      [...engine.data.keys()].filter((path) => path.includes(`/${stack}/`)).map((path) => `${name}:${path}`),
    )
    if (places.some((place) => place !== `${home}:/checkout-1/${stack}/data`))
      judge.finds({ promise: 'data', text: `${stack} has its data in ${places.join(' and ')}` })
    if ((await labels())?.[modeLabels.node] !== home)
      judge.finds({ promise: 'settings', text: `${stack} forgets its mode or its node` })
  }
  await give('follow', () => cluster.stacks.follow(stack))
  await Promise.all([give('deploy', async () => await cluster.stacks.deploy(await filesOf(stack, port, 2))), meanwhile()])
  await give('rollback', () => cluster.stacks.rollback(stack))
  await operator.insist(() => cluster.stacks.remove(stack, { requestId: stack }))
}

async function playMove(world: World, meanwhile: Meanwhile): Promise<void> {
  const { operator, cluster, judge, ledger } = world
  const serial = world.serial()
  const [stack, port] = [`blog${serial}`, 10_000 + (serial % 10_000)]
  const [files, path] = [await filesOf(stack, port, 1), `/checkout-1/${stack}/data`]
  await operator.insist(() => cluster.stacks.deploy(files, { mode: 'compose', wait: false }), stack)
  const from = (await operator.insist(() => cluster.services.get(`${stack}_db`))).spec.labels?.[modeLabels.node] as HostName
  const to = hostAfter(from)
  ledger.homes.set(stack, from)
  await operator.insist(() => cluster.stacks.follow(stack), stack)
  world.tell(`$ stack move ${stack} from ${from} to ${to}`)
  ledger.destinations.set(stack, to)
  await Promise.all([operator.insist(() => cluster.stacks.move(stack, to), stack), world.sleep(200).then(meanwhile)])
  ledger.homes.set(stack, to)
  // The old spec still names the old host.
  await operator.insist(() => cluster.services.restart(`${stack}_db`, { wait: true }), stack)
  const runsOn = (name: HostName) =>
    [...world.host(name).engine.containers].some((each) => each.source === path && isRunning(each))
  if (runsOn(from) || !world.host(to).engine.data.has(path))
    judge.finds({ promise: 'data', text: `${stack} has not moved from ${from} to ${to} with its data` })
  await operator.insist(() => cluster.stacks.remove(stack, { requestId: stack }))
}
