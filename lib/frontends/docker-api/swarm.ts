/** The Docker API's `/swarm` and `/info` routes, which present the whole cluster as one engine that is a Swarm manager. */
import { release } from 'node:os'
import { dayMs } from '../../base/clock.js'
import { isOneOf } from '../../base/errors.js'
import { sumBy } from '../../base/values/sum.js'
import { defaultClusterSettings } from '../../model/cluster.js'
import type { NodeRole } from '../../model/nodes/node.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { Status } from '../../protocol/contract/status.js'
import { serverVersion } from './meta.js'
import { hostOf, platformOf, plugins } from './node-json.js'
import { type ApiRoute, type DockerApiDeps, json, route } from './route.js'
import { trustOf } from './trust.js'

const nanosInMs = 1e6
/** skein's defaults. The public client does not report the settings of a peer, and Docker's command needs these fields. */
const swarmSpec = {
  Name: 'default',
  Labels: {},
  Orchestration: { TaskHistoryRetentionLimit: defaultClusterSettings.taskHistory },
  Raft: { SnapshotInterval: 10_000, KeepOldSnapshots: 0, ElectionTick: 10, HeartbeatTick: 1 },
  Dispatcher: { HeartbeatPeriod: defaultClusterSettings.heartbeatMs * nanosInMs },
  CAConfig: { NodeCertExpiry: 90 * dayMs * nanosInMs },
  TaskDefaults: {},
  EncryptionConfig: { AutoLockManagers: false },
}

export function swarmRoutes(deps: DockerApiDeps): readonly ApiRoute[] {
  const { cluster, clock, reads, rights } = deps
  const readTrust = trustOf(deps)

  async function clusterInfo(status: Status, call: Call) {
    // The default network is as old as the cluster, or as the namespace.
    const [{ createdAt }, trust] = await Promise.all([cluster.networks.get('default', call), readTrust()])
    return {
      ID: status.cluster,
      Version: { Index: status.level ?? 1 },
      CreatedAt: createdAt.toISOString(),
      UpdatedAt: createdAt.toISOString(),
      Spec: swarmSpec,
      TLSInfo: trust.ofCluster,
      RootRotationInProgress: trust.isRotating,
    }
  }

  /** A token is a whole join string, for `skein up --join`. */
  async function joinToken(role: NodeRole, call: Call): Promise<string> {
    // An access key that is limited to one namespace gets no token.
    if ((await rights()).isConfined) return ''
    return await cluster.invite(role, call).catch((error: unknown) => {
      // A worker's directory or join string, or a manager that has no quorum.
      if (isOneOf(error, ['ERR_SKEIN_FORBIDDEN', 'ERR_SKEIN_NOT_LEADER', 'ERR_SKEIN_NO_QUORUM'])) return ''
      throw error
    })
  }

  async function info(call: Call) {
    const [status, nodes, services] = await Promise.all([
      cluster.clusterStatus(call),
      reads.get('nodes', () => cluster.nodes.list()),
      cluster.services.list({}, call),
    ])
    const selfId = deps.node ?? status.node
    const self = nodes.items.find(({ id }) => id === selfId)
    const { Architecture, OS } = platformOf({ description: self?.description })
    const managers = nodes.items.filter(({ role }) => role === 'manager')
    const running = sumBy(services.items, (service) => service.running)
    const total = (amount: 'cpuNanos' | 'memoryBytes'): number =>
      nodes.items.reduce(
        (sum: number, node: Node) => sum + (node.state === 'down' ? 0 : (node.description?.resources[amount] ?? 0)),
        0,
      )
    return {
      ID: status.cluster,
      Name: self?.name ?? status.name,
      ServerVersion: serverVersion,
      Containers: running,
      ContainersRunning: running,
      ...fixedEngineInfo,
      SystemTime: new Date(clock.wallMs()).toISOString(),
      KernelVersion: deps.node === undefined ? '' : release(),
      OSType: OS,
      Architecture,
      NCPU: Math.ceil(total('cpuNanos') / 1e9),
      MemTotal: total('memoryBytes'),
      Swarm: {
        NodeID: selfId,
        NodeAddr: hostOf({ address: self?.address ?? '' }),
        LocalNodeState: 'active',
        // Unlike Swarm's, a worker responds for the whole cluster too.
        ControlAvailable: true,
        Error: '',
        RemoteManagers: managers.map(({ id, address }) => ({ NodeID: id, Addr: address })),
        Nodes: nodes.items.length,
        Managers: managers.length,
        Cluster: await clusterInfo(status, call),
      },
      Warnings: nodes.stale ? ['WARNING: the managers have no quorum, so this may be out of date; see `skein status`'] : null,
    }
  }

  return [
    route('GET /info', async ({ call }) => json(await info(call))),
    route('GET /swarm', async ({ call }) => {
      const described = await clusterInfo(await cluster.clusterStatus(call), call)
      const [Worker, Manager] = await Promise.all([joinToken('worker', call), joinToken('manager', call)])
      return json({ ...described, JoinTokens: { Worker, Manager } })
    }),
  ]
}

/** The fixed fields of `/info`. The docker CLI prints a warning for each kernel capability that is not reported as true. */
const fixedEngineInfo = {
  ContainersPaused: 0,
  ContainersStopped: 0,
  Images: 0,
  Driver: 'skein',
  DriverStatus: [],
  Plugins: { ...plugins, Authorization: null },
  MemoryLimit: true,
  SwapLimit: true,
  CpuCfsPeriod: true,
  CpuCfsQuota: true,
  CPUShares: true,
  CPUSet: true,
  PidsLimit: true,
  OomKillDisable: true,
  IPv4Forwarding: true,
  BridgeNfIptables: true,
  BridgeNfIp6tables: true,
  Debug: false,
  LoggingDriver: 'json-file',
  OperatingSystem: 'skein cluster',
  IndexServerAddress: 'https://index.docker.io/v1/',
  Labels: [],
  ExperimentalBuild: false,
  LiveRestoreEnabled: false,
  SecurityOptions: [],
}
