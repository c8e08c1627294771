/**
 * Lets the leader call the container engine (Docker or Podman) of any node, through that node's peer, for example to look up an
 * image or inspect a volume. Every call has a timeout, and its response is validated.
 */
import * as v from 'valibot'
import { abortable } from '../../../base/async/abort.js'
import type { Clock } from '../../../base/clock.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { digestForm } from '../../../model/data/image.js'
import { volumeNameForm } from '../../../model/data/mount.js'
import { driverProblemOf } from '../../../model/legacy-text/host.js'
import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import { limitControllers } from '../../../model/nodes/limit-controllers.js'
import type { Node } from '../../../model/nodes/node.js'
import { meetsConstraints } from '../../../model/spec/constraints.js'
import { parseSubnet } from '../../../model/traffic/subnet.js'
import { offerSchema } from '../../../protocol/contract/peers/bulk.js'
import { bytes, count } from '../../../protocol/contract/schemas.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { EngineCalls, EngineMethod } from '../../../runtime/drivers/engine-store.js'

export interface NodeEngineRequest {
  readonly method: EngineMethod
  readonly params: object
}

export type SendToEngine = (node: string, request: NodeEngineRequest, deadlineMs: number, signal: AbortSignal) => Promise<unknown>

export interface EngineResponse<M extends EngineMethod> {
  readonly node: Node
  readonly response: EngineCalls[M][1]
}

const digest = v.pipe(v.string(), v.regex(digestForm))
const textSchema = v.string()
const saved = v.object({ digest, blobs: v.array(v.object({ digest, sizeBytes: count })) })
const size = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
const top = v.object({ holds: v.picklist(['nothing', 'files', 'one-file']), mode: size, uid: size, gid: size })
const truncatedText = v.pipe(
  textSchema,
  v.transform((text) => text.slice(0, 1_000)),
)
const diskSpace = v.object({ sizeBytes: v.number(), freeBytes: v.number() })

/** Workers are not trusted, and parts of their responses end up in specs. */
const responseSchemas: { readonly [M in EngineMethod]: v.GenericSchema<unknown, EngineCalls[M][1]> } = {
  findImage: v.object({
    id: v.exactOptional(digest),
    digest: v.exactOptional(digest),
    isUnproven: v.exactOptional(v.boolean()),
    volumes: v.exactOptional(v.array(textSchema)),
    createdAtMs: v.exactOptional(v.number()),
  }),
  checkHost: v.array(v.object({ check: v.picklist(['rights', 'firewall', 'names']), text: textSchema, remedy: textSchema })),
  checkLogin: v.nullable(v.object({ type: v.picklist(['denied', 'unreachable']), why: textSchema })),
  askRegistry: v.union([
    v.object({ type: v.literal('found'), digest }),
    v.object({ type: v.picklist(['missing', 'denied', 'unreachable']), why: textSchema }),
  ]),
  isInsecure: v.boolean(),
  pruneImages: v.object({ isDone: v.boolean() }),
  startBuild: v.null(),
  feedBuild: v.boolean(),
  readBuild: v.object({
    lines: v.array(textSchema),
    next: v.number(),
    end: v.exactOptional(
      v.object({ digest: v.exactOptional(digest), failure: v.exactOptional(textSchema), saved: v.exactOptional(saved) }),
    ),
  }),
  readBuilt: bytes,
  endBuild: v.null(),
  listContainers: v.array(
    v.object({
      id: v.pipe(textSchema, v.hexadecimal()),
      name: truncatedText,
      slot: size,
      isRunning: v.boolean(),
      imageId: v.pipe(textSchema, v.regex(/^[\w:]+$/)),
      imageBytes: size,
      ports: v.array(v.object({ target: size, protocol: truncatedText, address: v.pipe(textSchema, v.ip()), published: size })),
    }),
  ),
  surveyHost: v.object({
    machines: v.array(textSchema),
    networks: v.array(textSchema),
    unenforced: v.exactOptional(v.array(v.picklist(limitControllers))),
  }),
  signalContainers: v.array(v.object({ name: truncatedText, hasExited: v.boolean() })),
  listProcesses: v.array(
    v.object({ name: truncatedText, titles: v.array(truncatedText), processes: v.array(v.array(truncatedText)) }),
  ),
  listUnnamedVolumes: v.array(
    v.object({
      name: v.pipe(textSchema, v.hexadecimal()),
      container: truncatedText,
      service: truncatedText,
      slot: size,
      path: truncatedText,
    }),
  ),
  surveyNetworks: v.object({
    pathMtu: v.exactOptional(size),
    obstacle: v.exactOptional(truncatedText),
    ranges: v.array(
      v.object({
        subnet: v.pipe(
          textSchema,
          v.check((text) => parseSubnet(text) !== undefined),
        ),
        user: truncatedText,
      }),
    ),
    addresses: v.array(textSchema),
  }),
  listVolumes: v.array(
    v.object({
      name: textSchema,
      driver: textSchema,
      mountpoint: textSchema,
      labels: v.record(textSchema, textSchema),
      isOnNodeDisk: v.boolean(),
      identity: v.exactOptional(textSchema),
      isOurs: v.boolean(),
    }),
  ),
  inspectData: v.array(
    v.object({
      state: v.picklist(['present', 'missing', 'unknown']),
      mark: v.pipe(textSchema, v.maxLength(256)),
      isEmpty: v.boolean(),
      isOurs: v.boolean(),
      writers: v.array(v.pipe(textSchema, v.maxLength(256))),
      writingServices: v.exactOptional(v.array(textSchema)),
    }),
  ),
  listSlotVolumes: v.array(
    v.object({ name: textSchema, service: textSchema, slot: v.number(), path: v.exactOptional(textSchema) }),
  ),
  findSlotVolumes: v.nullable(
    v.array(
      v.object({
        name: v.pipe(textSchema, v.regex(volumeNameForm)),
        service: v.pipe(textSchema, v.regex(/^\w{1,64}$/)),
        slot: size,
        path: textSchema,
        isAnonymous: v.boolean(),
        isOurs: v.boolean(),
        createdAtMs: v.number(),
        users: v.array(textSchema),
      }),
    ),
  ),
  lookAtVolumes: v.array(
    v.object({
      state: v.picklist(['missing', 'empty', 'data']),
      database: v.exactOptional(textSchema),
      sizeBytes: v.exactOptional(size),
      diskBytes: v.exactOptional(size),
    }),
  ),
  holdVolumes: v.null(),
  noteRetired: v.null(),
  removeVolume: v.null(),
  lookAtData: v.array(
    v.object({
      state: v.picklist(['missing', 'empty', 'data']),
      identity: textSchema,
      top: v.exactOptional(top),
      diskBytes: v.exactOptional(v.pipe(v.number(), v.minValue(0))),
    }),
  ),
  fetchImage: v.nullable(v.array(textSchema)),
  surveyData: v.object({
    places: v.array(v.nullable(v.object({ usedBytes: size, disk: diskSpace }))),
    engineDisk: diskSpace,
    startBytes: v.exactOptional(v.number()),
    stranger: v.exactOptional(v.pipe(textSchema, v.maxLength(256))),
  }),
  checkCopy: v.nullable(truncatedText),
  offerPass: offerSchema,
  startPass: v.null(),
  readPass: v.object({
    doneBytes: size,
    totalBytes: size,
    changedBytes: v.exactOptional(size),
    warning: v.exactOptional(truncatedText),
    failure: v.exactOptional(v.object({ why: truncatedText, isFinal: v.boolean() })),
  }),
  readPause: size,
  offerUpload: offerSchema,
  endData: v.null(),
  discardData: v.null(),
  measureData: v.object({
    data: v.pipe(
      v.array(
        v.object({
          source: v.pipe(textSchema, v.maxLength(4_096)),
          sizeBytes: v.exactOptional(size),
          writers: v.array(textSchema),
          idleTasks: v.exactOptional(v.array(textSchema)),
        }),
      ),
      v.maxLength(10_000),
    ),
    fillers: v.array(textSchema),
  }),
  noteCopy: v.null(),
}

/** The leader's access to the container engines of the nodes. */
export class NodeEngines {
  readonly #view: () => StoreView
  readonly #clock: Clock
  readonly #send: SendToEngine

  constructor(view: () => StoreView, clock: Clock, send: SendToEngine) {
    this.#view = view
    this.#clock = clock
    this.#send = send
  }

  /**
   * The ready nodes that may use an engine and meet the constraints, managers first.
   * @param driver Leaves out the engines of other drivers.
   */
  nodes(constraints: readonly string[] = [], driver?: string): readonly Node[] {
    const hasEngine = (node: Node): boolean => {
      const own = engineDriverOf(node)
      if (own === undefined || own !== (driver ?? own)) return false
      return driverProblemOf(node.description?.driverStatus?.[own]?.trouble).reason.code !== 'socket-denied'
    }
    return [...this.#view().nodes()]
      .filter((node) => node.state === 'ready' && hasEngine(node) && meetsConstraints(node, constraints))
      .sort((a, b) => Number(b.role === 'manager') - Number(a.role === 'manager'))
  }

  /** @throws {SkeinError} Always ERR_SKEIN_PRECONDITION, because callers would take a link error for the loss of the leader. */
  async call<M extends EngineMethod>(
    node: string,
    method: M,
    params: EngineCalls[M][0],
    withinMs: number,
    stop?: AbortSignal,
  ): Promise<EngineCalls[M][1]> {
    return await this.within(withinMs, async (overdue) => {
      const signal = stop === undefined ? overdue : AbortSignal.any([overdue, stop])
      try {
        return v.parse(
          responseSchemas[method],
          await abortable(this.#send(node, { method, params }, Math.ceil(withinMs), signal), signal, method),
        )
      } catch (cause) {
        const reason = overdue.aborted ? 'no response in time' : messageOf(cause)
        const name = this.#view().node(node)?.name ?? node
        throw new SkeinError(
          'ERR_SKEIN_PRECONDITION',
          `the engine of ${name}: ${reason}`,
          { what: 'engine', reason: 'engine-failed' },
          { cause },
        )
      }
    })
  }

  /** Asks the nodes at once, and leaves out those that fail. */
  async callAll<M extends EngineMethod>(
    nodes: readonly Node[],
    method: M,
    params: EngineCalls[M][0],
    withinMs: number,
    stop?: AbortSignal,
  ): Promise<readonly EngineResponse<M>[]> {
    const pending = nodes.map(async (node) => ({ node, response: await this.call(node.id, method, params, withinMs, stop) }))
    return (await Promise.allSettled(pending)).flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
  }

  /** Runs `work` with a signal that aborts after `withinMs`. */
  async within<T>(withinMs: number, work: (overdue: AbortSignal) => Promise<T>): Promise<T> {
    const overdue = new AbortController()
    const cancel = this.#clock.after(withinMs, () => overdue.abort())
    try {
      return await work(overdue.signal)
    } finally {
      cancel()
    }
  }
}

/** How long an engine may take to look something up. A hanging engine delays a deploy by this much. */
export const lookUpMs = 4_000
