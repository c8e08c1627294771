/** skein and Docker Swarm behind one interface. Each forms a cluster of three managers on the given engines. */
import { connect } from '../../lib/index.js'
import { eventually, type TestEngine } from '../../test/support/engine.js'
import { upInLab } from '../../test/support/lab-peer.js'

export type Engines = readonly [leader: TestEngine, second: TestEngine, third: TestEngine]

export interface Side {
  /** Each side has one more network, named `own`. */
  create(name: string, replicas: number, network?: string): Promise<void>
  remove(name: string): Promise<void>
  /** Kills all of the first node's daemons. That node leads. */
  killLeader(): Promise<void>
  /** Ends the processes that this side started. */
  end(): Promise<void>
}

export type Former = (engines: Engines, image: string) => Promise<Side>

const command = ['sleep', '100000']

export const formSkein: Former = async ([leader, ...others], image) => {
  const first = await upInLab(leader, 'n0')
  const join = first.invite?.manager as string
  const peers = [first, ...(await Promise.all(others.map((engine, at) => upInLab(engine, `n${at + 1}`, ['--join', join]))))]
  const client = await connect(join)
  await eventually('three managers vote', async () =>
    (await client.nodes.list()).items.every(({ raft }) => raft !== undefined && raft !== 'learner'),
  )
  await client.networks.create({ name: 'own' })
  return {
    create: async (name, replicas, network = 'default') =>
      void (await client.services.create({
        name,
        mode: { replicas },
        task: { image, command, networks: [network], stopSignal: 'SIGKILL' },
      })),
    remove: (name) => client.services.remove(name),
    killLeader: async () => void (await Promise.all([first.end('SIGKILL'), leader.kill()])),
    async end() {
      await client.stop()
      await Promise.all(peers.map((peer) => peer.end('SIGKILL')))
    },
  }
}

export const formSwarm: Former = async ([leader, ...others], Image) => {
  const { docker } = leader
  const addresses = ({ machine }: TestEngine) => ({ ListenAddr: `${machine.address}:2377`, AdvertiseAddr: machine.address })
  await docker.swarmInit(addresses(leader))
  const entry = { JoinToken: (await docker.swarmInspect()).JoinTokens.Manager, RemoteAddrs: [addresses(leader).ListenAddr] }
  for (const engine of others) await engine.docker.swarmJoin({ ...addresses(engine), ...entry })
  await eventually(
    'three managers are ready',
    async () => (await docker.listNodes()).filter((node) => node.Status?.State === 'ready' && node.ManagerStatus).length === 3,
  )
  await docker.createNetwork({ Name: 'own', Driver: 'overlay' })
  const ContainerSpec = { Image, Args: command, StopSignal: 'SIGKILL' }
  return {
    create: async (Name, Replicas, Target) =>
      void (await docker.createService({
        Name,
        Mode: { Replicated: { Replicas } },
        TaskTemplate: { ContainerSpec, Networks: Target ? [{ Target }] : [] },
      })),
    remove: (name) => docker.getService(name).remove(),
    killLeader: () => leader.kill(),
    end: async () => {},
  }
}
