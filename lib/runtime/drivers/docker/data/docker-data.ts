/**
 * The Docker driver's handlers for the leader's calls that inspect, move, snapshot, import and delete volume data on this node.
 * Loaded on first use.
 *
 * A transfer copies the data in passes, and has a session on the sending and on the receiving node. `places` are its volumes and
 * host paths. A helper container accesses the files as root.
 */

import { copyVolumeOf, metadataVolumeOf } from '../../../../model/data/copy-volume.js'
import { databaseMarkers } from '../../../../model/data/database-markers.js'
import { isWithin } from '../../../../model/data/transfer.js'
import { isPath } from '../../../../model/data/volume.js'
import { changesIn, PermanentMirrorError } from '../../../files/mirror/changes.js'
import type { RootLook } from '../../../files/mirror/commands.js'
import { reserveOf } from '../../../files/mirror/disk-space.js'
import type { DirectorySummary } from '../../../files/mirror/peek.js'
import type { DataCalls, DataPlace, DataSurvey } from '../../engine-data.js'
import { freeBytesMin } from '../engine-watch.js'
import { dockerLabels, volumeLabel } from '../labels.js'
import { findVolume, removeVolume } from '../volume-mounts.js'
import { IncomingTransfer } from './incoming.js'
import { containersAt, nameOf, requireVolumes, volumeAt } from './locations.js'
import { OutgoingTransfer } from './outgoing.js'
import { type DataSessionDeps, TransferSession } from './session.js'
import { ImportSession } from './upload.js'

type Calls = {
  readonly [M in Exclude<keyof DataCalls, 'fetchImage'>]: (
    params: DataCalls[M][0],
    signal: AbortSignal,
  ) => Promise<DataCalls[M][1]>
}

export class DockerData {
  readonly #deps: DataSessionDeps
  /** By the transfer's id and this node's role: `ID out` sends, `ID in` receives, and `ID up` takes a client's upload. */
  readonly #sessions = new Map<string, TransferSession>()

  readonly calls: Calls = {
    lookAtData: ({ places }, signal) => this.#inspect(places, signal),
    surveyData: ({ places }, signal) => this.#survey(places, signal),
    checkCopy: ({ places }, signal) => this.#check(places, signal),
    offerPass: async ({ id, places, pass, stillness }) => {
      const session = this.#session(`${id} out`, () => new OutgoingTransfer(this.#deps, places))
      // `stillness` says whether the containers that write the data are running, paused or stopped during the pass.
      session.allow(pass, stillness)
      // The offer is the address and access token with which the receiving node reads the pass.
      return session.offer
    },
    startPass: async (order) => {
      this.#session(`${order.id} in`, () => new IncomingTransfer(this.#deps, order.id, order.places)).start(order)
      return null
    },
    readPass: async ({ id, pass }) => {
      const session = this.#sessions.get(`${id} in`)
      if (session instanceof IncomingTransfer) return await session.read(pass)
      throw new Error('the peer has restarted')
    },
    readPause: async ({ id }) => {
      const session = this.#sessions.get(`${id} out`)
      return session instanceof OutgoingTransfer ? session.pausedMs : 0
    },
    offerUpload: async (order) => this.#session(`${order.id} up`, () => new ImportSession(this.#deps, order)).offer,
    endData: ({ id }) => this.close(`${id} `),
    discardData: (order, signal) => this.#discard(order, signal),
  }

  constructor(deps: DataSessionDeps) {
    this.#deps = deps
  }

  /** Ends the sessions whose keys have the prefix. */
  async close(prefix = ''): Promise<null> {
    const ending = [...this.#sessions].filter(([key]) => key.startsWith(prefix))
    await Promise.all(ending.map(([, session]) => session.close()))
    for (const [key, session] of ending) if (this.#sessions.get(key) === session) this.#sessions.delete(key)
    return null
  }

  /**
   * Summarises the volumes' contents through a helper container, for a peer that cannot read the engine's files itself. The
   * volumes must exist.
   */
  async peek(volumes: readonly string[], signal: AbortSignal): Promise<readonly DirectorySummary[]> {
    const locations = volumes.map((source) => ({ source }))
    return JSON.parse(String(await this.#runInHelper('peek', locations, signal))) as readonly DirectorySummary[]
  }

  #session<Kind extends TransferSession>(key: string, make: () => Kind): Kind {
    const known = this.#sessions.get(key)
    const session = known === undefined || known.ended.aborted ? make() : (known as Kind)
    this.#sessions.set(key, session)
    session.touch()
    return session
  }

  /**
   * Finds whether each location is missing, is empty or holds data. A whole volume that exists counts as data without being
   * opened.
   */
  async #inspect(locations: readonly DataPlace[], signal: AbortSignal): Promise<readonly RootLook[]> {
    const own = locations.find(({ source }) => isWithin(this.#deps.dir ?? '', source))
    if (own !== undefined) throw new Error(`${own.source} holds the peer's own directory, and cannot be moved or replaced`)
    const isThere = await Promise.all(
      locations.map(async ({ source }) => isPath(source) || findVolume(this.#deps.engine, source)),
    )
    const opened = locations.filter(({ source, folder }, index) => isThere[index] && (isPath(source) || folder !== undefined))
    const response = opened.length === 0 ? undefined : await this.#runInHelper('look', opened, signal)
    const inspections = JSON.parse(response?.toString() ?? '[]') as readonly RootLook[]
    return locations.map(
      (location, index) => inspections[opened.indexOf(location)] ?? { state: isThere[index] ? 'data' : 'missing', identity: '' },
    )
  }

  /**
   * Measures the locations and their disks before a restore. `stranger` is a running container that mounts one of them and is not
   * a task of this node. `startBytes` is the free space, beyond the disk's reserve, below which the node starts no task.
   */
  async #survey(locations: readonly DataPlace[], signal: AbortSignal): Promise<DataSurvey> {
    const { engine, node } = this.#deps
    await requireVolumes(engine, locations)
    const found = JSON.parse(String(await this.#runInHelper('survey', locations, signal))) as DataSurvey
    const stranger = (await containersAt(engine, locations, 'any')).find(({ Labels }) => Labels?.[dockerLabels.node] !== node)
    // The engine's volumes may have a disk of their own.
    const engineDisk = found.places[locations.findIndex(({ source }) => volumeAt(source))]?.disk ?? found.engineDisk
    const startBytes = engineDisk.sizeBytes === found.engineDisk.sizeBytes ? freeBytesMin - reserveOf(engineDisk.sizeBytes) : 0
    return { ...found, engineDisk, startBytes, ...(stranger && { stranger: nameOf(stranger) }) }
  }

  /** Verifies a snapshot against its checksums. Resolves with what is wrong, or with null. */
  async #check(locations: readonly DataPlace[], signal: AbortSignal): Promise<string | null> {
    try {
      await requireVolumes(this.#deps.engine, locations)
      await this.#runInHelper('check', locations, signal)
      return null
    } catch (error) {
      if (error instanceof PermanentMirrorError) return error.message
      throw error
    }
  }

  /** Deletes the volumes and paths. With `onlyOwn`, a volume is deleted only if it was created under this id. */
  async #discard({ id, places, onlyOwn }: DataCalls['discardData'][0], signal: AbortSignal): Promise<null> {
    const { engine, host } = this.#deps
    await this.close(`${id} `)
    // Ask the current leader, because the request may have come from a former one.
    if (!(await host.confirm(id, undefined, signal))) throw new Error('the deletion is no longer wanted')
    const [user] = await containersAt(engine, places, 'any')
    if (user !== undefined) throw new Error(`the container ${nameOf(user)} uses it`)
    const paths = places.filter(({ source }) => volumeAt(source) === undefined)
    // Delete a snapshot's metadata first, so that a half-deleted snapshot cannot be mistaken for a complete one.
    if (places.some(({ source }) => source === copyVolumeOf(id))) await removeVolume(engine, metadataVolumeOf(id), signal)
    if (paths.length > 0) await this.#runInHelper('clear', paths, signal)
    for (const name of new Set(places.flatMap(({ source }) => volumeAt(source) ?? []))) {
      if (onlyOwn && (await findVolume(engine, name))?.Labels?.[volumeLabel.id] !== id) continue
      await this.#deps.retained?.freeVolume(name)
      await removeVolume(engine, name, signal)
    }
    return null
  }

  async #runInHelper(
    type: 'look' | 'peek' | 'survey' | 'check' | 'clear',
    locations: readonly DataPlace[],
    signal: AbortSignal,
  ): Promise<Buffer | undefined> {
    const session = new TransferSession(
      this.#deps,
      locations,
      type === 'look' || type === 'clear' ? 'write' : 'read',
      async () => undefined,
    )
    try {
      let response: Buffer | undefined
      for await (const change of changesIn(session.run(type === 'peek' ? { type, markers: databaseMarkers } : { type }, signal)))
        if (change.type === 'data') response = change.bytes
      return response
    } finally {
      await session.close()
    }
  }
}
