/**
 * The "mover": a helper container that reads or writes volume data as root for moves, snapshots and restores, because the peer
 * may lack the permissions. Its image is empty; the peer's own Node and the mover program are bind-mounted into it. The bytes
 * pass through a Unix socket, because the engine's streams are several times slower.
 */

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { posix } from 'node:path'
import { addAbortSignal, Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../../../base/errors.js'
import { legacyDiskFull } from '../../../../model/legacy-text/transfer.js'
import { PermanentMirrorError } from '../../../files/mirror/changes.js'
import { commandBytes, type MoverCommand, moverProgram } from '../../../files/mirror/commands.js'
import type { DataPlace } from '../../engine-data.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import { pathsOfNode } from '../host/probe.js'
import { dockerLabels, moverService } from '../labels.js'
import { emptyImage } from './empty-image.js'
import { innerVolumesOf } from './inner-volumes.js'
import { volumeAt } from './locations.js'

export interface MoverDeps {
  readonly engine: Engine
  readonly node: string
  readonly cluster: string
  /**
   * Creates a private directory that the engine can mount. Until `release`, the driver's clean-up leaves it and the container
   * with this task label alone.
   */
  reserve(task: string): Promise<{ readonly dir: string; release(): Promise<void> }>
}

const startWithinMs = 60_000
/** Node cannot sync a file system or create a named pipe. Without `node:ffi`, it cannot see extended attributes either. */
const tools = ['sync', 'mkfifo', 'tar']
/** The mover needs `node:ffi` for extended attributes. The first releases that have it require this flag. */
const nodeFlags = ['--experimental-ffi'].filter((flag) => process.allowedNodeEnvironmentFlags.has(flag))

export class DataMover {
  readonly #socket: string
  readonly close: () => Promise<void>

  private constructor(socket: string, close: () => Promise<void>) {
    this.#socket = socket
    this.close = close
  }

  /** The volumes must exist. @throws {PermanentMirrorError} if the engine's disk is full, or the engine cannot see the peer's files */
  static async start(
    { engine, node, cluster, reserve }: MoverDeps,
    locations: readonly DataPlace[],
    access: 'read' | 'write',
  ): Promise<DataMover> {
    const name = `${moverService}-${randomUUID().slice(0, 13)}`
    const { dir, release } = await reserve(name)
    let held: Socket | undefined
    let closed: Promise<void> | undefined
    const close = (): Promise<void> => {
      held?.destroy()
      const removal = (): Promise<unknown> => engine.call('DELETE', `/containers/${name}`, { query: { force: true } })
      // If the engine refuses now, the driver's next clean-up of leftover containers removes it.
      closed ??= removal().then(release, release)
      return closed
    }
    try {
      const signal = AbortSignal.timeout(startWithinMs)
      const Image = await emptyImage(engine, signal)
      const inner = await innerVolumesOf({ engine, node, cluster }, locations, access, signal)
      const Labels = {
        [dockerLabels.node]: node,
        [dockerLabels.task]: name,
        [dockerLabels.container]: name,
        [dockerLabels.serviceName]: moverService,
      }
      await engine.call('POST', '/containers/create', {
        query: { name },
        body: { ...(await bodyOf(locations, inner, access, dir)), Image, Labels },
      })
      await engine.call('POST', `/containers/${name}/start`)
      held = await firstConnection(engine, name, `${dir}/s`)
      // `hold` makes the mover exit when this connection closes, so that it cannot outlive the peer.
      held.write(lineOf({ type: 'hold' }))
      return new DataMover(`${dir}/s`, close)
    } catch (error) {
      await close()
      if (/no space left|disk quota/i.test(messageOf(error))) throw new PermanentMirrorError(legacyDiskFull)
      throw /bind source path does not exist/.test(messageOf(error)) ? new PermanentMirrorError(messageOf(error)) : error
    }
  }

  /** Sends a command, and yields the frames of the response. If reading `input` fails, the response ends with that error. */
  async *run(
    command: MoverCommand,
    signal: AbortSignal,
    input: AsyncIterable<Uint8Array> | Iterable<Uint8Array> = [],
  ): AsyncGenerator<Buffer> {
    const socket = addAbortSignal(signal, connect({ path: this.#socket, allowHalfOpen: true }))
    socket.on('error', () => {}) // the loop below sees the error
    socket.write(lineOf(command))
    pipeline(Readable.from(input, { highWaterMark: 2 }), socket).catch((error: Error) => socket.destroy(error))
    try {
      yield* socket
    } finally {
      socket.destroy()
    }
  }
}

function lineOf(command: MoverCommand): string {
  return JSON.stringify(command).padEnd(commandBytes)
}

async function firstConnection(engine: Engine, name: string, path: string): Promise<Socket> {
  for (let [tries, endMs] = [1, performance.now() + startWithinMs]; performance.now() < endMs; tries++) {
    const socket = connect(path).on('error', () => {})
    if (await once(socket, 'connect').then(Boolean, () => false)) return socket.unref()
    await sleep(10)
    if (tries % 100 > 0) continue
    const found = await engine.read<{ State: { Running: boolean } }>(`/containers/${name}/json`).catch(ignoreStatuses(404))
    if (found?.State.Running) continue
    const log = await text(await engine.stream('GET', `/containers/${name}/logs`, { query: { stderr: true, tail: 20 } }))
    throw new PermanentMirrorError(
      `the peer's Node does not run in a container: ${/\w*[Ee]rror.*/.exec(log)?.[0] ?? 'it has ended'}`,
    )
  }
  throw new Error('the container that copies the data does not start')
}

/**
 * The container's create request. A host path is mounted through its parent directory, so that it can be missing, be a file, or
 * be deleted.
 */
async function bodyOf(
  locations: readonly DataPlace[],
  inner: ReadonlyMap<string, string>,
  access: 'read' | 'write',
  dir: string,
): Promise<object> {
  const program = moverProgram()
  if (!existsSync(program)) throw new PermanentMirrorError('skein is bundled without skein-mover.js, which copies the data')
  const bind = (Source: string, Target = Source, ReadOnly = true) => ({ Type: 'bind', Source, Target, ReadOnly })
  const isRead = access === 'read'
  const sources = [...new Set([...locations.map(({ source }) => source), ...inner.values()])]
  const targetOf = (source: string): string => `/skein/data/${sources.indexOf(source)}`
  const paths = sources.filter((source) => volumeAt(source) === undefined)
  // Each location's path in the container. `part` numbers a directory in a snapshot's volume, and `folder` selects a
  // subdirectory.
  const roots = locations.map(
    ({ source, part, folder }) =>
      `${targetOf(source)}/${paths.includes(source) ? posix.join(posix.basename(source), folder ?? '') : (part ?? folder ?? '')}`,
  )
  // Volumes nested in a location are mounted separately, and passed as `GRAFTS`. A mount inside a volume would follow the
  // symlinks that tasks have made there.
  const nestedMounts = [...inner].map(([path, source]) => [path, targetOf(source)])
  const Mounts = [
    ...(await pathsOfNode()).map((path) => bind(path)),
    ...tools.flatMap((tool) =>
      [`/usr/bin/${tool}`, `/bin/${tool}`]
        .filter(existsSync)
        .slice(0, 1)
        .map((path) => bind(path, `/skein/bin/${tool}`)),
    ),
    bind(posix.dirname(program), '/skein/program'),
    bind(dir, '/skein/socket', false),
    ...(isRead ? paths.map((path) => bind(posix.dirname(path), targetOf(path))) : []),
    ...sources.flatMap((source) => {
      const Source = volumeAt(source)
      return Source ? { Type: 'volume', Source, Target: targetOf(source), ReadOnly: isRead, VolumeOptions: { NoCopy: true } } : []
    }),
  ]
  return {
    Cmd: [
      process.execPath,
      ...nodeFlags,
      '/skein/program/skein-mover.js',
      '/skein/socket/s',
      ...roots.map((root) => root.replace(/\/$/, '')),
    ],
    Env: ['PATH=/skein/bin', 'UV_THREADPOOL_SIZE=16', `GRAFTS=${JSON.stringify(nestedMounts)}`],
    StopSignal: 'SIGKILL',
    HostConfig: {
      Mounts,
      // Only this form creates a missing parent.
      Binds: isRead ? [] : paths.map((path) => `${posix.dirname(path)}:${targetOf(path)}:rw`),
      NetworkMode: 'none',
      ReadonlyRootfs: true,
      CapDrop: ['ALL'],
      // Without SYS_ADMIN, Linux hides the extended attributes `trusted.*`, and refuses to set `security.*`.
      CapAdd: ['DAC_OVERRIDE', 'SYS_ADMIN', ...(isRead ? [] : ['CHOWN', 'FOWNER', 'FSETID', 'SETFCAP'])],
      SecurityOpt: ['label=disable', 'no-new-privileges'],
      LogConfig: { Type: 'json-file' },
    },
  }
}
