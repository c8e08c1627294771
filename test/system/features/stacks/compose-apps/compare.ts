/**
 * Compares the containers that skein runs for a Compose app (`ours`) with those that Docker Compose creates (`theirs`), and
 * checks their networking and shared volumes. Every image is a busybox stand-in whose /cgi-bin/who returns its host name and the
 * client's address. `outsider` is a client on another host.
 */
import { existsSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import type Dockerode from 'dockerode'
import type { Machine } from '../../../../support/engine.js'
import { labAddress } from '../../../../support/lab.js'
import { type ComposeService, firstTcpPort, oneShotCommandWords, probePort } from './stand-in.js'

type Container = Dockerode.ContainerInspectInfo

export interface Compared {
  readonly name: string
  readonly file: ComposeService
  readonly theirs: Container | undefined
  readonly ours: Container | undefined
}

export interface Difference {
  readonly text: string
  /** The Compose key that causes the difference. The deploy's warnings must name that key. */
  readonly key?: string
}

interface CompareContext {
  readonly project: string
  readonly all: readonly Compared[]
  readonly host: Machine
  readonly outsider: Machine
}

/** Container names that must be kept, because these apps look up their own container in Docker by name. */
const neededNames = ['nextcloud-aio-mastercontainer']

export async function* differencesOf({ file, theirs, ours }: Compared, around: CompareContext): AsyncGenerator<Difference> {
  if (theirs === undefined) throw new Error(`Compose has created no container of ${file.image}`)
  if (oneShotCommandWords.some((word) => theirs.Args.join().includes(word))) return
  if (!ours?.State.Running) return yield { text: 'does not run' }
  const [expected, got] = [settingsOf(theirs, file), settingsOf(ours, file)]
  for (const key of Object.keys(expected))
    if (!isDeepStrictEqual(expected[key], got[key])) yield { text: `${key}: ${JSON.stringify([expected[key], got[key]])}` }
  for (const other of around.all.filter(({ name }) => name in (file.depends_on ?? {})))
    if (Date.parse(other.ours?.State.StartedAt ?? '') > Date.parse(ours.State.StartedAt))
      yield { text: `starts before ${other.name}` }
  if (neededNames.includes(file.container_name ?? '') && ours.Name !== theirs.Name)
    yield { text: 'lacks the name that the app needs', key: 'container_name' }
  const addresses = Object.values(ours.NetworkSettings.Networks).map(({ IPAddress }) => IPAddress)
  if (Object.values(file.networks ?? {}).some((each) => each?.ipv4_address && !addresses.includes(each.ipv4_address)))
    yield { text: 'lacks its fixed address', key: 'ipv4_address' }
  yield* networkDifferences(file, ours, around)
  yield* volumeDifferences(file, ours, around)
}

async function* networkDifferences(file: ComposeService, ours: Container, { project, all, host, outsider }: CompareContext) {
  const request = (address: string) => `/bin/busybox timeout 20 /bin/busybox wget -qO- http://${address}/cgi-bin/who`
  for (const other of all) {
    if (!other.ours?.State.Running || !Object.keys(other.file.networks ?? {}).some((name) => name in (file.networks ?? {})))
      continue
    for (const name of [other.name, other.file.container_name ?? `${project}-${other.name}-1`])
      if (!(await shell(host, request(`${name}:${probePort}`), ours)).startsWith(`${other.ours.Config.Hostname} `))
        yield { text: `does not reach ${name}` }
  }
  const { published, host_ip: address } = firstTcpPort(file) ?? {}
  if (published === undefined) return
  const isLocal = address === '127.0.0.1'
  const seen = await shell(isLocal ? host : outsider, request(`${isLocal ? address : labAddress}:${published}`))
  if (seen === '') yield { text: `port ${published} does not answer` }
  else if (!isLocal && !seen.endsWith(` ${outsider.address}`)) yield { text: "does not see the client's address" }
}

async function* volumeDifferences(file: ComposeService, ours: Container, { all, host }: CompareContext) {
  for (const { type, source, target, read_only: isReadOnly } of file.volumes ?? []) {
    if (isReadOnly || source === undefined || (await shell(host, `echo >${target}/${ours.Id} && echo written`, ours)) === '')
      continue
    if (type === 'bind' && !existsSync(`${source}/${ours.Id}`)) yield { text: `writes to a copy of ${source}` }
    for (const other of all.filter((each) => each.ours?.State.Running))
      for (const mount of other.file.volumes?.filter((each) => each.source === source) ?? [])
        if (!existsSync(`/proc/${other.ours?.State.Pid}/root${mount.target}/${ours.Id}`))
          yield { text: `does not share ${source} with ${other.name}` }
  }
}

/** Runs a script on a machine, or in the namespaces of the container `inside`, and returns its standard output. */
async function shell(machine: Machine, script: string, inside?: Container): Promise<string> {
  const enter = inside === undefined ? [] : ['nsenter', '-t', String(inside.State.Pid), '-m', '-n', '-u', '-p']
  return await text(machine.spawn('env', [...enter, '/bin/busybox', 'sh', '-c', script]).stdout as NodeJS.ReadableStream)
}

function settingsOf({ Config, HostConfig, Path, Args, Mounts }: Container, file: ComposeService): Record<string, unknown> {
  const capabilities = (list: readonly string[] | null | undefined) => (list ?? []).map((each) => each.replace('CAP_', '')).sort()
  const mounts = Mounts.filter(({ Destination }) => !Destination.startsWith('/.skein'))
  const isNamed = (path: string) =>
    file.volumes?.some(({ type, source, target }) => type === 'volume' && source && target === path)
  return {
    command: [Path, ...Args],
    environment: (Config.Env ?? []).filter((each) => each.includes('=') && !/^(?:SKEIN_|PATH=)/.test(each)).sort(),
    user: Config.User,
    workingDir: Config.WorkingDir,
    hostname: file.hostname && Config.Hostname,
    capabilities: [capabilities(HostConfig.CapAdd), capabilities(HostConfig.CapDrop)],
    sysctls: HostConfig.Sysctls ?? {},
    shmSize: HostConfig.ShmSize,
    init: HostConfig.Init === true,
    readOnly: HostConfig.ReadonlyRootfs,
    hostNetwork: HostConfig.NetworkMode === 'host',
    labels: Object.keys(file.labels ?? {}).map((key) => Config.Labels[key]),
    targets: [
      ...new Set([
        ...mounts.map(({ Destination, RW }) => Destination.replace(/\/$/, '') + (RW ? '' : ':ro')),
        ...Object.keys(HostConfig.Tmpfs ?? {}),
      ]),
    ].sort(),
    volumes: mounts.flatMap(({ Name = '', Destination }) => (isNamed(Destination) ? Name : [])).sort(),
  }
}
