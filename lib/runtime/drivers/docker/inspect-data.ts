/**
 * Inspects volumes and host paths on this node: whether they exist, and which containers other than the node's own write to them.
 * Each result has a `mark`, a fingerprint that changes if the volume or directory is deleted and created again.
 */
import { hash } from 'node:crypto'
import type { BigIntStats } from 'node:fs'
import { opendir, stat } from 'node:fs/promises'
import { posix } from 'node:path'
import type Dockerode from 'dockerode'
import { isOnNodeDisk, isPath } from '../../../model/data/volume.js'
import type { DataInspection, EngineStoreHost } from '../engine-store.js'
import { type Engine, type EngineVersion, ignoreStatuses } from './engine.js'
import { dockerLabels, volumeLabel } from './labels.js'

type Inspected = Dockerode.VolumeInspectInfo & { readonly CreatedAt?: string }
type Inspection = Omit<DataInspection, 'writers'>

const missing: Inspection = { state: 'missing', mark: '', isEmpty: true, isOurs: false }
const unknown: Inspection = { ...missing, state: 'unknown' }
/** A checkout or a new file system brings these into a directory that has no data. */
const placeholders = new Set(['.gitkeep', '.gitignore', '.keep', 'lost+found'])

export async function inspectData(
  engine: Engine,
  { cluster, node }: Pick<EngineStoreHost, 'cluster' | 'node'>,
  sources: readonly string[],
  signal: AbortSignal,
): Promise<readonly DataInspection[]> {
  const running = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { signal })
  const foreign = running.filter(({ Labels }) => Labels?.[dockerLabels.node] !== node)
  const inspections = sources.map(async (source) => {
    const inspection = await (isPath(source)
      ? inspectPath(engine, source, signal)
      : inspectVolume(engine, source, cluster, signal))
    const writes = ({ RW, Name, Source }: Dockerode.ContainerInfo['Mounts'][number]): boolean =>
      RW && (isPath(source) ? posix.resolve('/', Source) === source : Name === source)
    const writers = foreign.filter(({ Mounts }) => Mounts?.some(writes))
    return {
      ...inspection,
      writers: writers.map(({ Names, Id }) => Names[0]?.slice(1) ?? Id),
      writingServices: writers.flatMap(serviceOf),
    }
  })
  return await Promise.all(inspections)
}

function serviceOf({ Labels }: Dockerode.ContainerInfo): string | readonly never[] {
  const { 'com.docker.compose.project': project, 'com.docker.compose.service': service } = Labels ?? {}
  const name = project && service ? `${project}_${service}` : Labels?.['com.docker.swarm.service.name']
  return name?.slice(0, 256) ?? []
}

async function inspectVolume(engine: Engine, name: string, cluster: string, signal: AbortSignal): Promise<Inspection> {
  const volume = await engine.read<Inspected>(`/volumes/${encodeURIComponent(name)}`, { signal }).catch(ignoreStatuses(404))
  if (volume === undefined) return missing
  if (!isOnNodeDisk({ driver: volume.Driver, driverOptions: volume.Options ?? {} })) return unknown
  // Only root may look into the engine's directory.
  const directory = await stat(posix.dirname(volume.Mountpoint), { bigint: true }).then(inodeMark, () => undefined)
  const own = markOf(volume, await engine.version(signal), directory)
  const root = own.includes(' ') ? await dataRootMark(engine, volume, signal) : undefined
  const mark = root === undefined ? own : `${own} ${root}`
  return { state: 'present', mark, isEmpty: false, isOurs: volume.Labels?.[volumeLabel.cluster] === cluster }
}

/**
 * The fingerprint of a volume: a hash of its labels, plus its creation time if it lacks skein's id label, which cannot be added
 * later. Docker 20 to 23 report the time of the last write instead, so there the fingerprint of the volume's directory is used.
 * Pure.
 */
export function markOf(
  { Labels, CreatedAt = '' }: Pick<Inspected, 'Labels' | 'CreatedAt'>,
  { Version }: Pick<EngineVersion, 'Version'>,
  directory: string | undefined,
): string {
  const pairs = Object.entries(Labels ?? {}).map(([key, value]) => `${key}=${value}`)
  const labels = `labels:${shortHash(pairs.sort().join('\n'))}`
  if (Labels?.[volumeLabel.id] !== undefined) return labels
  const seconds = Math.floor(Date.parse(CreatedAt) / 1000)
  const birth = Number.isNaN(seconds) || /^2[0-3]\./.test(Version) ? directory : `created:${seconds}`
  return birth === undefined ? labels : `${labels} ${birth}`
}

const rootMarks = new WeakMap<Engine, { readonly place: string; readonly mark: string }>()

/**
 * Names the engine, and the directory that has its data. A copy of that directory keeps the engine's id, but gives every volume
 * another creation time.
 */
async function dataRootMark(engine: Engine, { Mountpoint }: Inspected, signal: AbortSignal): Promise<string | undefined> {
  const place = await stat(posix.resolve(Mountpoint, '../../..'), { bigint: true }).then(inodeMark, () => undefined)
  if (place === undefined) return undefined
  if (rootMarks.get(engine)?.place !== place) {
    const { ID = '' } = await engine.read<EngineIdentity>('/info', { signal })
    rootMarks.set(engine, { place, mark: `root:${shortHash(ID)}/${shortHash(place)}` })
  }
  return rootMarks.get(engine)?.mark
}

function shortHash(text: string): string {
  return hash('sha256', text).slice(0, 16)
}

/** Includes the creation time, because file systems reuse inode numbers at once. */
function inodeMark({ ino, birthtimeNs }: BigIntStats): string {
  return `inode:${ino}-${birthtimeNs}`
}

async function inspectPath(engine: Engine, path: string, signal: AbortSignal): Promise<Inspection> {
  try {
    const found = await stat(path, { bigint: true })
    const isEmpty = found.isDirectory() && (await isEmptyDirectory(path))
    return { state: 'present', mark: inodeMark(found), isEmpty, isOurs: false }
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' && (await seesEngineFiles(engine, signal)) ? missing : unknown
  }
}

async function isEmptyDirectory(path: string): Promise<boolean> {
  try {
    for await (const { name } of await opendir(path)) if (!placeholders.has(name)) return false
    return true
  } catch {
    // a database makes its directory unreadable, whereas one that the engine has just created is readable
    return false
  }
}

/** Whether the peer shares the engine's file system. False if the peer runs in a container, or the engine in a virtual machine. */
async function seesEngineFiles(engine: Engine, signal: AbortSignal): Promise<boolean> {
  const { DockerRootDir } = await engineIdentityOf(engine, signal)
  return await stat(DockerRootDir).then(
    () => true,
    ({ code }: NodeJS.ErrnoException) => code !== 'ENOENT',
  )
}

interface EngineIdentity {
  readonly ID?: string
  readonly Name?: string
  readonly DockerRootDir: string
}

const identities = new WeakMap<Engine, EngineIdentity>()

/** Cached, because the engine spawns processes to respond. */
export async function engineIdentityOf(engine: Engine, signal: AbortSignal): Promise<EngineIdentity> {
  const found = identities.get(engine) ?? (await engine.read<EngineIdentity>('/info', { signal }))
  identities.set(engine, found)
  return found
}
