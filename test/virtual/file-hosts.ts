/**
 * A fake Docker host for tests in virtual time. Its tasks are functions, but its volumes and host paths are real files under a
 * temporary directory. It implements the calls by which the leader inspects and transfers a node's data, and copies files with
 * the same code that moves real volumes.
 */
// Virtual time would run on while these modules are read from the disk.
import '../../lib/features/rebuild/restore-volume.js'
import '../../lib/features/rebuild/restore-volumes.js'
import '../../lib/features/volumes/volume-archives.js'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { machineId } from '../../lib/base/machine-id.js'
import { inlineDriver, type RuntimeDriver } from '../../lib/index.js'
import { isPath } from '../../lib/model/data/volume.js'
import type { ExecOptions } from '../../lib/model/tasks/task-io.js'
import type { DataHost, DataPlace, PassReport } from '../../lib/runtime/drivers/engine-data.js'
import type { EngineStore, EngineStoreHost } from '../../lib/runtime/drivers/engine-store.js'
import { changesIn, frameOf, framesOf, type MirrorChange, PermanentMirrorError } from '../../lib/runtime/files/mirror/changes.js'
import { MirrorReceiver } from '../../lib/runtime/files/mirror/receiver.js'
import { RemoteIndex } from '../../lib/runtime/files/mirror/remote-index.js'
import { sendChanges } from '../../lib/runtime/files/mirror/send.js'
import { tarOf } from '../../lib/runtime/files/mirror-to-tar.js'
import { freshDir, pass, type Teardown } from './support.js'

type DataCalls = Awaited<ReturnType<NonNullable<EngineStore['data']>>>

const volume = { driver: 'local', labels: {}, isOnNodeDisk: true, isOurs: true }

export class FileHost {
  /** If true, the engine reports this machine's id, so the deploying process appears to run on this host. */
  isCaller = false
  /** If true, every upload fails after its data has been written. */
  isFailing = false
  /** If true, a transfer to this host reports no progress. */
  isHung = false
  /** If true, the leader's calls to end a session fail, and the session stays open. */
  losesEnds = false
  /** The ids of the transfers' open sessions. On a real host, each has a helper container that mounts the data. */
  readonly sessions = new Set<string>()
  /** The services whose containers have been created, in order. */
  readonly started: string[] = []
  readonly #root: string
  /** The peer's side of the driver interface, through which it reaches the leader and other nodes. */
  #host: EngineStoreHost | undefined

  constructor(t: Teardown) {
    this.#root = freshDir(t)
  }

  /**
   * Returns the real path at which the fake host stores `source`.
   * @param source A path on the host, or a volume's name followed by a path in it.
   */
  at(source: string): string {
    return join(this.#root, isPath(source) ? 'host' : 'volumes', source)
  }

  read(source: string): string | undefined {
    return existsSync(this.at(source)) ? readFileSync(this.at(source), 'utf8') : undefined
  }

  write(source: string, text: string): void {
    mkdirSync(dirname(this.at(source)), { recursive: true })
    writeFileSync(this.at(source), text)
  }

  /**
   * A fake `docker` driver for this host. Its command `serve` runs until it is stopped. A task can run the backup commands
   * `cat SOURCE` and `tar SOURCE`, which print a file or a directory of this host.
   */
  driver(): RuntimeDriver {
    const inline = inlineDriver({ functions: { serve: async ({ signal }) => void (await once(signal, 'abort')) } })
    const data = this.#dataCalls()
    const connect = (host: EngineStoreHost): void => {
      this.#host = host
    }
    return {
      ...inline,
      name: 'docker',
      abilities: ['images', 'mounts', 'networks'],
      store: { calls: this.#calls(), data: async () => data, connect },
      prepare: async (task, signal) => {
        // As the real driver does, wait until the leader allows the task to mount its data.
        while ((await this.#host?.admit(task.id, [], signal))?.type !== 'go') await pass(250)
        for (const mount of task.spec.mounts ?? []) {
          if ((mount.type !== 'bind' && mount.type !== 'volume') || existsSync(this.at(mount.source ?? ''))) continue
          if (mount.type === 'bind' && !mount.createSource) throw new Error(`bind source path does not exist: ${mount.source}`)
          mkdirSync(this.at(mount.source ?? ''), { recursive: true })
        }
        this.started.push(task.serviceName ?? '')
        const prepared = await inline.prepare(task, signal)
        return Object.assign(prepared, { exec: (command: readonly string[], o: ExecOptions) => this.#exec(command, o) })
      },
    }
  }

  async #exec([program, source = '']: readonly string[], { onOutput }: ExecOptions): Promise<number> {
    if (program === 'cat') await onOutput?.('stdout', readFileSync(this.at(source)))
    else if (program !== 'tar') return 127
    else
      for await (const change of changesIn(framesFrom([this.at(source)], { have: new Uint8Array() })))
        if (change.type === 'data') await onOutput?.('stdout', change.bytes)
    return 0
  }

  #stateOf(path: string) {
    const stats = statSync(path, { throwIfNoEntry: false })
    return stats === undefined ? 'missing' : stats.isDirectory() && readdirSync(path).length === 0 ? 'empty' : 'data'
  }

  #lookAt(path: string) {
    const state = this.#stateOf(path)
    if (state === 'missing') return { state, identity: '' } as const
    const holds = statSync(path).isFile() ? 'one-file' : state === 'empty' ? 'nothing' : 'files'
    return { state, identity: '', top: { mode: 0o755, uid: 0, gid: 0, holds } } as const
  }

  #calls(): EngineStore['calls'] {
    const calls: Partial<EngineStore['calls']> = {
      surveyHost: async () => ({ machines: this.isCaller ? [machineId()] : [], networks: [] }),
      listVolumes: async () =>
        (existsSync(this.at('')) ? readdirSync(this.at('')) : []).map((name) => ({ ...volume, name, mountpoint: this.at(name) })),
      listSlotVolumes: async () => [],
      removeVolume: async ({ name }) => {
        rmSync(this.at(name), { recursive: true, force: true })
        return null
      },
      inspectData: async ({ sources }) =>
        sources.map((source) => {
          const state = this.#stateOf(this.at(source))
          // A mark tells a volume from a later one of the same name. Here all existing data has the same mark.
          const [isEmpty, mark] = [isPath(source) && state !== 'data', state === 'missing' ? '' : 'id:1']
          return { state: state === 'missing' ? state : 'present', mark, isEmpty, isOurs: true, writers: [] }
        }),
    }
    return calls as EngineStore['calls']
  }

  /**
   * The calls for transfers. `places` are the volumes and host paths to copy, and a pass is one round of copying. The sending
   * node offers a stream (`offerPass`), the receiving node reads it (`startPass`), and the leader collects the result
   * (`readPass`). `offerUpload` accepts a client's import. Sizes are made up.
   */
  #dataCalls(): DataCalls {
    const bulk = () => this.#host?.data as DataHost
    // Serves a stream to other nodes, and returns the address and ticket with which they open it.
    const offer = (served: Partial<Parameters<DataHost['offer']>[0]>) => {
      const { node, address, ticket } = bulk().offer(served as Parameters<DataHost['offer']>[0])
      return { node, address, ticket }
    }
    // A snapshot stores each of its volumes in a subdirectory, named by `part`.
    const rootOf = ({ source, part }: DataPlace) => join(this.at(source), String(part ?? ''))
    const receive = async (locations: readonly DataPlace[], frames: Iterable<Uint8Array> | AsyncIterable<Uint8Array>) => {
      for (const location of locations) mkdirSync(dirname(rootOf(location)), { recursive: true })
      for await (const _ of new MirrorReceiver(locations.map(rootOf)).receive(changesIn(frames)));
    }
    const [passes, uploads] = [new Map<string, Promise<PassReport>>(), new Map<string, Buffer[]>()]
    return {
      fetchImage: async () => [],
      checkCopy: async () => null,
      lookAtData: async ({ places }) => places.map((location) => this.#lookAt(rootOf(location))),
      surveyData: async ({ places }) => {
        const disk = { sizeBytes: 1e10, freeBytes: 1e9 }
        return { places: places.map(() => ({ usedBytes: 1e3, disk })), engineDisk: disk }
      },
      offerPass: async ({ id, places }) => {
        this.sessions.add(id)
        return offer({ read: (params) => framesFrom(places.map(rootOf), params as { have?: Uint8Array }) })
      },
      startPass: async ({ id, places, from, pass: number }) => {
        this.sessions.add(id)
        const frames = bulk().read(from, { pass: number }, new AbortController().signal)
        passes.set(
          id,
          receive(places, frames).then(() => ({ doneBytes: 1, totalBytes: 1, changedBytes: 0 })),
        )
        return null
      },
      readPass: ({ id }) =>
        this.isHung ? pass(1_000).then(() => ({ doneBytes: 0, totalBytes: 1 })) : (passes.get(id) as Promise<PassReport>),
      offerUpload: async ({ id, places }) =>
        offer({
          read: () => framesOf([{ type: 'end', totalBytes: 0, changedBytes: 0 }]),
          write: async (_offset, chunks) => {
            const [piece, stored] = [await buffer(chunks), uploads.get(id) ?? []]
            uploads.set(id, [...stored, piece])
            // An empty piece ends the upload.
            if (piece.length > 0) return null
            await receive(places, stored)
            if (this.isFailing) throw new Error('the host has crashed')
            return 1
          },
        }),
      endData: async ({ id }) => {
        if (this.losesEnds) throw new Error('the call was lost')
        this.sessions.delete(id)
        uploads.delete(id)
        return null
      },
      discardData: async ({ places }) => {
        for (const { source } of places) rmSync(this.at(source), { recursive: true, force: true })
        return null
      },
    }
  }
}

/** Encodes all files under `roots` for sending. With `have`, this is an export, and the frames carry a tar archive. */
async function* framesFrom(roots: readonly string[], { have }: { readonly have?: Uint8Array }): AsyncGenerator<Uint8Array> {
  try {
    const changes: Iterable<MirrorChange> = sendChanges(roots, new RemoteIndex(), { withExtents: have !== undefined })
    yield* framesOf(have === undefined ? changes : tarOf(changes, have))
  } catch (error) {
    if (!(error instanceof PermanentMirrorError)) throw error
    yield frameOf({ type: 'refusal', why: error.message })
  }
}
