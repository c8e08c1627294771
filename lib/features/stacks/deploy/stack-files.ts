/**
 * Uploads the local files that a stack mounts or runs, from the client. `planFiles` reads them, and replaces their bind mounts
 * with `files` mounts that name a digest. Only `sendFiles` transfers anything.
 *
 * A path that "stays" is not uploaded, and remains a bind mount of the node's own path. Tasks that write to an uploaded path get
 * a writable "copy" on their node.
 */

import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs'
import { hostname } from 'node:os'
import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { localPath, relative, resolve } from '../../../base/paths.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { digestsOfFiles } from '../../../model/data/blob.js'
import { copyPathOf } from '../../../model/data/files.js'
import type { FilesMount, Mount } from '../../../model/data/mount.js'
import { isSlotVolumeDisplayName } from '../../../model/data/slot-volume.js'
import { namedSourceOf } from '../../../model/data/volume.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack, StackPath } from '../../../model/stacks/loaded-stack.js'
import type { PlannedFiles, StackEvent } from '../../../protocol/contract/stacks.js'
import { ignoreFileHint, withCode } from '../../blobs/spec-files.js'
import { type BlobUpload, readUpload, reserveUpload, sendUpload, withHint } from '../../blobs/upload.js'
import { rejectHiddenData } from '../mode/stack-host.js'
import {
  decideUpload,
  groupsOf,
  isCopied,
  isInside,
  isInVolume,
  isOnNode,
  otherCheckoutsOf,
  type PathGroup,
  sentBefore,
  type UploadContext,
  writablePaths,
} from './path-uploads.js'

export interface StackFiles {
  readonly services: readonly ServiceSpec[]
  readonly planned: readonly PlannedFiles[]
  /** The uploads that the cluster lacks, or that are new to the service. */
  readonly uploads: readonly { readonly service: string; readonly upload: BlobUpload }[]
}

/** What all mounts of one path share. */
type UploadedSource = Pick<FilesMount, 'source' | 'digest' | 'copy' | 'subpath'>

/** A cache for each deploy. A deploy that builds is prepared twice, but must read each folder and show each message only once. */
const cacheByDeploy = new WeakMap<
  object,
  { readonly uploads: Map<string, Promise<BlobUpload | undefined>>; readonly reported: Set<string> }
>()

/** Describes a deploy in Compose mode that is run on the stack's own node, where relative paths are mounted directly. */
export interface OnNodeDeploy {
  /** The names of the services that are neither stopped nor down. */
  readonly active: readonly string[]
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_STACK, ERR_SKEIN_PRECONDITION, and as `readUpload` */
export async function planFiles(
  flow: Workflow,
  stack: Stack,
  running: readonly ServiceSpec[],
  onNode?: OnNodeDeploy,
): Promise<StackFiles> {
  const plan = new FilesPlan(flow, stack, running, onNode)
  await plan.addMounts()
  for (const path of stack.paths?.filter(({ target }) => target === undefined) ?? []) await plan.addCode(path)
  return await plan.result()
}

export async function sendFiles(flow: Workflow<StackEvent>, uploads: StackFiles['uploads']): Promise<void> {
  const { remainingMs, call } = flow
  const signals = [
    call.signal ?? [],
    remainingMs === undefined ? [] : AbortSignal.timeout(Math.min(remainingMs, 2 ** 31 - 1)),
  ].flat()
  for (const { service, upload } of uploads) {
    // Nothing needs to be sent if the cluster already has the content.
    if (await reserveUpload(flow.calls, upload, flow.call)) continue
    const onProgress = (doneBytes: number, sizeBytes: number): void =>
      flow.emit({ type: 'transfer', service, what: upload.folder.name, doneBytes, sizeBytes })
    await sendUpload(flow.cluster.blobs, upload, { signal: AbortSignal.any(signals), onProgress }).catch((error: unknown) => {
      flow.throwIfOver()
      throw error
    })
  }
}

class FilesPlan {
  readonly #flow: Workflow
  readonly #stack: Stack
  readonly #running: readonly ServiceSpec[]
  readonly #onNode: OnNodeDeploy | undefined
  readonly #cache: NonNullable<ReturnType<(typeof cacheByDeploy)['get']>>
  readonly #specs: Map<string, ServiceSpec>
  readonly #sent = new Map<string, UploadedSource>()
  readonly #read: { readonly path: string; readonly services: readonly string[]; readonly upload: BlobUpload }[] = []
  /** The nodes' paths that stand in for paths of this checkout. */
  readonly #nodePaths = new Map<string, string>()
  readonly #staying: PlannedFiles[] = []

  constructor(flow: Workflow, stack: Stack, running: readonly ServiceSpec[], onNode: OnNodeDeploy | undefined) {
    this.#onNode = onNode
    this.#flow = flow
    this.#stack = stack
    this.#running = running
    this.#specs = new Map(stack.services.map((spec) => [spec.name, spec]))
    this.#cache = cacheByDeploy.get(flow) ?? { uploads: new Map(), reported: new Set() }
    cacheByDeploy.set(flow, this.#cache)
  }

  async addMounts(): Promise<void> {
    const { name, paths = [], services: specs } = this.#stack
    // A group holds all mounts of one path. Its `send` is the file's `x-skein-send`, which forces or forbids the upload.
    const groups = groupsOf(name, paths, specs)
    const around = { specs, running: this.#running, bound: await this.#boundPaths(groups) }
    for (const group of groups) {
      const sent = await this.#uploadedSourceOf(group, around)
      this.#warnOfLeftData(group, sent, around)
      if (sent === undefined) {
        await this.#keepPathOnNodes(group, around)
        continue
      }
      this.#sent.set(group.path, sent)
      for (const { service, mount } of group.uses) {
        const { target, readOnly, shared } = mount
        const files: Mount = { type: 'files', ...sent, target, ...(readOnly && { readOnly }), ...(shared && { shared }) }
        this.#replaceMount(service, mount, files)
      }
    }
  }

  /** Plans the upload of an `x-skein-files` folder, which holds the code of a service that runs as a process. */
  async addCode({ service, path, name, files }: StackPath): Promise<void> {
    const source = name.startsWith('.') ? name : `./${name}`
    const upload = await this.#uploadOf({ path, source, ...(files !== undefined && { files }) }, 'code').catch(
      (error: unknown) => {
        throw withHint(error, `${ignoreFileHint}; nothing was changed`)
      },
    )
    if (upload === undefined) throw this.#missing(service, path, 'x-skein-files')
    const isFirst = !this.#running.some((spec) => spec.name === service && spec.task.files !== undefined)
    if (isFirst && upload.folder.entries.some((entry) => /^[^/]*\/\.env$/.test(entry.path)))
      this.#report('warn', `${service}: ${source} is uploaded with its .env file; to leave that out, add .env to .skeinignore`)
    this.#change(service, (task) => withCode(task, path, upload))
    this.#read.push({ path: source, services: [service], upload })
  }

  async result(): Promise<StackFiles> {
    const { cluster, call } = this.#flow
    const digests = [...new Set(this.#read.map(({ upload }) => upload.digest))]
    const missing = new Set(digests.length > 0 ? await cluster.blobs.missing(digests, call) : [])
    const lacks = (name: string, { digest }: BlobUpload): boolean =>
      missing.has(digest) || !digestsOfFiles(this.#running.find((spec) => spec.name === name)?.task ?? {}).includes(digest)
    const planned = this.#read.map(({ path, services, upload }): PlannedFiles => {
      const action = services.some((name) => lacks(name, upload)) ? 'send' : 'none'
      return { path, services, action, sizeBytes: upload.sizeBytes, count: upload.count }
    })
    const uploads = this.#read.flatMap(({ services, upload }) =>
      services.filter((name) => lacks(name, upload)).map((service) => ({ service, upload })),
    )
    return { services: [...this.#specs.values()], planned: [...planned, ...this.#staying], uploads }
  }

  /** Returns undefined if the path is not uploaded. */
  async #uploadedSourceOf(group: PathGroup, around: UploadContext): Promise<UploadedSource | undefined> {
    const { path, source, send } = group
    const route = decideUpload(group, around)
    if (route.type === 'send') return await this.#packed(group, around)
    // The path is inside another path that tasks write, so it uses that path's upload if there is one.
    if (route.type === 'inside') {
      const outer = this.#sent.get(route.outer)
      const subpath = relative(route.outer, path)
      if (outer !== undefined) return { ...outer, source, subpath }
      if (send === true || sentBefore(group, around.running)?.copy === group.copy) return await this.#packed(group, around)
      return this.#stay(group, `it is inside ${route.outer}, which a task may write`)
    }
    if (route.why === 'declined') return undefined
    if (route.why === 'shared') return this.#stay(group, 'the nodes share it')
    // A directory that tasks write is expected on the node. Anything else is more likely meant to be edited and deployed.
    const isData = group.isWritten && group.files === undefined && isDirectory(localPath(path))
    return this.#stay(group, 'the cluster already has it from its node', isData ? undefined : 'note')
  }

  /**
   * Reads the path for upload. If it is missing, unreadable or too large, tasks that already have a writable copy keep that.
   * Returns undefined if the path stays on the node.
   */
  async #packed(group: PathGroup, around: UploadContext): Promise<UploadedSource | undefined> {
    const { path, source, send, copy, uses, isWritten } = group
    const before = sentBefore(group, around.running)
    const hasCopy = isWritten && (before?.copy === copy || isCopied(group, around))
    const asItIs = { source, copy, ...(before?.digest !== undefined && { digest: before.digest }) }
    let upload: BlobUpload | undefined
    try {
      upload = await this.#uploadOf(group, 'mount')
    } catch (error) {
      const isUnfit = isSkeinError(error, 'ERR_SKEIN_TOO_LARGE') || isSkeinError(error, 'ERR_SKEIN_STORAGE')
      if (isUnfit && hasCopy) {
        this.#report('warn', `${messageOf(error)}; it is not uploaded, and the tasks keep their copy`)
        return asItIs
      }
      if (isUnfit && send === undefined && before === undefined) return this.#stay(group, messageOf(error), 'warn')
      throw withHint(error, `${ignoreFileHint}, or mount the node's own path with \`x-skein-send: false\`; nothing was changed`)
    }
    // If the local path is missing or empty, the tasks keep their existing copy.
    if (hasCopy && (upload === undefined || upload.isEmpty)) return asItIs
    const services = [...new Set(uses.map(({ service }) => service))]
    if (upload === undefined && send === true) throw this.#missing(services.join(', '), path, 'x-skein-send')
    if (upload === undefined && before !== undefined) {
      const hint = "bring it back, or mount the node's own path with `x-skein-send: false`"
      const message = `${services.join(', ')}: ${localPath(path)} does not exist, but the running version was sent from ${source}; ${hint}; nothing was changed`
      throw new SkeinError('ERR_SKEIN_INVALID_STACK', message, { file: this.#stack.file })
    }
    if (upload === undefined) return undefined
    this.#read.push({ path: source, services, upload })
    if (isWritten && !hasCopy) {
      const consequence = `they write to a copy on their node, not to ${source}, and stay on that node once it holds data`
      this.#report('note', `${source} is sent, and its tasks may write it: ${consequence}; add :ro if they only read it`)
    }
    const inner = isWritten ? undefined : writablePaths(around.specs).find((other) => isInside(other, path))
    if (inner !== undefined)
      this.#report('warn', `${source} is sent as it is now, and does not show what tasks write to ${inner}; mount that path too`)
    return { source, digest: upload.digest, ...(isWritten && { copy }) }
  }

  #warnOfLeftData(group: PathGroup, sent: UploadedSource | undefined, around: UploadContext): void {
    const { source, path, copy } = group
    if (sentBefore(group, around.running)?.copy === copy && sent?.copy !== copy) {
      const where = `stays in the volume ${copyPathOf(copy)}, which they no longer mount (skein volume ls)`
      this.#report('warn', `what tasks have written to ${source} ${where}`)
    }
    if (sent === undefined || !group.isWritten || !isOnNode(group, around)) return
    const [earlier = path] = otherCheckoutsOf(group, around)
    const location = isInVolume(group, around) ? `the volume ${group.volume}` : `${earlier} on their nodes`
    this.#report('warn', `what tasks have written to ${location} stays there; they now get a copy of this machine's ${source}`)
  }

  /**
   * Keeps mounting the node path that has the data. Relative paths resolve against the checkout, so a deploy from another
   * checkout would otherwise hide the data from the tasks.
   */
  async #keepPathOnNodes(group: PathGroup, around: UploadContext): Promise<void> {
    const { path, source, uses } = group
    const [earlier, ...more] = otherCheckoutsOf(group, around)
    const outer = [...this.#nodePaths].findLast(([each]) => isInside(path, each))
    let nodePath = outer && resolve(outer[1], relative(outer[0], path))
    if (this.#onNode && earlier !== undefined && more.length === 0 && !holdsData(earlier) && (await this.#isHere(earlier))) {
      this.#report('note', `${source} is now ${path}, because ${earlier} is gone or empty`)
    } else if (earlier !== undefined && (more.length > 0 || (await this.#hasMoved(earlier, path)))) {
      const left = [earlier, ...more].join(' or ')
      this.#report('warn', `${source} is now ${path} on the nodes; the tasks do not see data that is still in ${left}`)
    } else if (earlier !== undefined) {
      this.#rejectOtherProject(group, earlier)
      nodePath = earlier
      this.#report(
        this.#onNode ? 'warn' : 'note',
        `${source} stays ${earlier} on the nodes, where its data is; for another place, write an absolute path`,
      )
    }
    if (nodePath === undefined) return
    this.#nodePaths.set(path, nodePath)
    for (const { service, mount } of uses) this.#replaceMount(service, mount, { ...mount, source: nodePath })
  }

  /** A project that was stopped may have been copied to another disk, or another app may have the same name. */
  #rejectOtherProject({ path, source, uses }: PathGroup, earlier: string): void {
    if (this.#onNode === undefined || uses.some(({ service }) => this.#onNode?.active.includes(service))) return
    rejectHiddenData(`${source} is ${path} here, but ${this.#stack.name} has its data in ${earlier}`, [
      `to use ${path}, rename or delete ${earlier}`,
      `to use ${earlier}, deploy from its project directory, or write that path in the file`,
      'if this is another app, give it another project name',
    ])
  }

  /** True if the data is on this very host, and the new path leads to it: the checkout was moved, or both paths are links. */
  async #hasMoved(from: string, to: string): Promise<boolean> {
    if (!holdsData(to) || (holdsData(from) && realpathSync(from) !== realpathSync(to))) return false
    return await this.#isHere(from)
  }

  /** True unless a node on another host has the directory's data. */
  async #isHere(from: string): Promise<boolean> {
    const { cluster, call } = this.#flow
    const here = (await cluster.nodes.list(call)).items.filter(({ description }) => description?.hostname === hostname())
    const bindings = (await cluster.volumes.list(call)).items.filter(({ name }) => namedSourceOf(name) === from)
    return here.length > 0 && bindings.every(({ node }) => here.some(({ id }) => id === node))
  }

  /** Records in the plan that a path is not uploaded, and why. A path that does not exist locally is left out. */
  #stay({ path, source, uses, files }: PathGroup, why: string, remark?: 'note' | 'warn'): undefined {
    if (files === null || (files === undefined && !existsSync(localPath(path)))) return undefined
    const services = [...new Set(uses.map(({ service }) => service))]
    this.#staying.push({ path: source, services, action: 'stay', why })
    const hint = remark === 'note' ? 'to send it, set `x-skein-send: true`' : 'to accept that, set `x-skein-send: false`'
    if (remark !== undefined) this.#report(remark, `${source} is not sent: ${why}; each node mounts its own ${path}; ${hint}`)
    return undefined
  }

  /** A stack that was given as text has `files` for every path, and so never reaches the disk. */
  #uploadOf(
    { path, source, files }: Pick<PathGroup, 'path' | 'source' | 'files'>,
    use: 'mount' | 'code',
  ): Promise<BlobUpload | undefined> {
    const options = { name: source, use, withheld: use === 'code' ? (this.#stack.withheld ?? []) : [] }
    const { uploads } = this.#cache
    const key = `${use} ${path}`
    const upload =
      uploads.get(key) ??
      (files === null ? Promise.resolve(undefined) : readUpload(files ?? localPath(path), options, this.#flow.call.signal))
    uploads.set(key, upload)
    return upload
  }

  /**
   * The names of the volumes and paths that the cluster has recorded. They are fetched only if a writable path is not mounted
   * yet, since otherwise the deployed specs show where its data is.
   */
  async #boundPaths(groups: readonly PathGroup[]): Promise<readonly string[]> {
    const around = { specs: [], running: this.#running, bound: [] }
    const isNew = (group: PathGroup): boolean => !isOnNode(group, around) && sentBefore(group, this.#running)?.copy === undefined
    if (!groups.some((group) => group.isWritten && isNew(group))) return []
    const { items } = await this.#flow.cluster.volumes.list(this.#flow.call)
    return items.flatMap(({ name }) => (isSlotVolumeDisplayName(name) ? [] : name))
  }

  #replaceMount(service: string, old: Mount, next: Mount): void {
    this.#change(service, (task) => ({ ...task, mounts: task.mounts?.map((each) => (each === old ? next : each)) ?? [] }))
  }

  #change(service: string, change: (task: ServiceSpec['task']) => ServiceSpec['task']): void {
    const spec = this.#specs.get(service)
    if (spec !== undefined) this.#specs.set(service, { ...spec, task: change(spec.task) })
  }

  #report(kind: 'note' | 'warn', text: string): void {
    if (!this.#cache.reported.has(text)) this.#flow[kind]('files', text)
    this.#cache.reported.add(text)
  }

  #missing(service: string, path: string, key: string): SkeinError {
    const message = `${service}: ${localPath(path)} does not exist, and \`${key}\` asks to send it; nothing was changed`
    return new SkeinError('ERR_SKEIN_INVALID_STACK', message, { file: this.#stack.file })
  }
}

/** True for a non-empty directory, a file, or a directory that this user cannot read. */
function holdsData(path: string): boolean {
  try {
    return readdirSync(path).length > 0
  } catch {
    return existsSync(path)
  }
}

function isDirectory(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory()
}
