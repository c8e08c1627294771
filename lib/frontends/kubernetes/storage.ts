/**
 * Exports mounts as Kubernetes volumes and PersistentVolumeClaims. Each named volume or written folder of the stack is one
 * `Store`, however many services mount it. It becomes one claim, a StatefulSet's claim template, or a DaemonSet's hostPath.
 */

import { posix } from 'node:path'
import type { BindMount, FilesMount, Mount } from '../../model/data/mount.js'
import { hasTemplate, replaceTemplates } from '../../model/tasks/task-templates.js'
import { bytesQuantity, plainName } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { EnvVar, PodVolume, PodVolumeMount } from '../../runtime/drivers/kubernetes/pod-types.js'
import type { ExportDraft, ExportedService } from './draft.js'
import { annotationsFrom } from './labels.js'
import type { PayloadExporter } from './payloads.js'
import { usesSlot } from './variables.js'

/** A placeholder, because a stack file does not specify volume sizes. */
const claimSize = '1Gi'
/** The root of a new disk has `lost+found`, and databases refuse a directory that is not empty. */
const claimFolder = 'data'

export interface PodMounts {
  readonly volumes: PodVolume[]
  readonly mounts: PodVolumeMount[]
  /** The `volumeClaimTemplates` of a StatefulSet. */
  readonly templates: object[]
  readonly folders: DataFolder[]
  /** Variables that refer to a `Guard`, so that the pod cannot start with a different claim than in the first export. */
  readonly guards: EnvVar[]
}

/** A mounted folder that starts empty, and that Kubernetes creates for root. */
export interface DataFolder {
  /** The mount's path in the spec. */
  readonly at: string
  readonly mount: PodVolumeMount
  readonly isClaim: boolean
  readonly users: ReadonlySet<ExportedService>
  /** The users that write this very folder. A claim may hold several folders. */
  readonly writers: readonly ExportedService[]
}

/** Data that outlives pods. */
interface Store {
  readonly source: string
  readonly users: Set<ExportedService>
  /** The mount is marked `x-skein-shared`, so its tasks may run on any node, and its claim must be ReadWriteMany. */
  isShared: boolean
  /** All replicas of a service see the same data. */
  readonly isCommon: boolean
  claim?: string
  guard?: Guard
}

/** The key of an immutable ConfigMap that records which claim has the data. See `#addGuard`. */
interface Guard {
  readonly name: string
  readonly key: string
}

export class StorageExporter {
  readonly #draft: ExportDraft
  readonly #payloads: PayloadExporter
  readonly #stores = new Map<string, Store>()
  readonly #named = new Map<string, Store>()
  /** The stack's folders that some task writes. */
  readonly #written = new Set<string>()
  /** Services that are linked by claims which only one node can mount. */
  readonly #groups = new Map<ExportedService, { readonly name: string; readonly members: ExportedService[] }>()

  constructor(draft: ExportDraft, apps: readonly ExportedService[], payloads: PayloadExporter) {
    this.#draft = draft
    this.#payloads = payloads
    // A mount's `promise` summarises it: which data it shows, whether that is written, and whether it is tied to one node.
    const uses = apps.flatMap((app) =>
      (app.resolved.task.mounts ?? []).map((mount, at) => ({ app, mount, promise: app.promises.mounts[at] })),
    )
    for (const { mount } of uses) {
      const isFolder = (mount.type === 'files' || this.#isLocal(mount)) && !this.#isFile(mount)
      if (isFolder && !mount.readOnly) this.#written.add(mount.source)
    }
    for (const { app, mount, promise } of uses) {
      const source = this.#storeOf(mount)
      if (source === undefined) continue
      const store = this.#stores.get(source) ?? {
        source,
        users: new Set(),
        isShared: false,
        isCommon: promise?.isCommon === true,
      }
      this.#stores.set(source, store)
      store.users.add(app)
      store.isShared ||= promise?.tie === 'shared'
    }
    for (const store of this.#stores.values()) if (!store.isShared && !isForEachPod(store)) this.#groupOnOneNode(store)
  }

  /** The name of the group of pods that must run on one node with this service's pods. */
  groupOf(app: ExportedService): string | undefined {
    return this.#groups.get(app)?.name
  }

  /** True if each pod of the service has a claim of its own. */
  hasTemplates(app: ExportedService): boolean {
    return (app.resolved.task.mounts ?? []).some((mount) => {
      const store = this.#stores.get(this.#storeOf(mount) ?? '')
      return store !== undefined && isForEachPod(store)
    })
  }

  /** @param taken The names of the pod's other volumes. */
  mountsOf(app: ExportedService, taken: readonly string[]): PodMounts {
    const mounted: PodMounts = { volumes: [], mounts: [], templates: [], folders: [], guards: [] }
    const names = new Map<string, string>(taken.map((name) => [name, '']))
    for (const [index, mount] of (app.resolved.task.mounts ?? []).entries()) {
      const at = `task.mounts[${index}]`
      const { wanted, source, template, guard, ...settings } = this.#volumeOf(app, mount, at)
      const identity = mount.type === 'tmpfs' || mount.source === undefined ? at : JSON.stringify([wanted, source])
      const near = plainName(wanted, 58)
      const name = (names.get(near) ?? identity) === identity ? near : `${near}-${index}`
      if (!names.has(name) && template !== undefined)
        mounted.templates.push({ metadata: { name, ...template.metadata }, spec: template.spec })
      else if (!names.has(name)) mounted.volumes.push({ name, ...source })
      names.set(name, identity)
      const made = { name, mountPath: mount.target, readOnly: mount.readOnly || undefined, ...settings }
      mounted.mounts.push(made)
      if (guard !== undefined) mounted.guards.push({ name: `SKEIN_CLAIM_${index}`, valueFrom: { configMapKeyRef: guard } })
      const users = this.#stores.get(this.#storeOf(mount) ?? '')?.users
      const writers = [...(users ?? [])].filter((user) => writes(user, app.promises.mounts[index]?.data))
      if (users !== undefined) mounted.folders.push({ at, mount: made, isClaim: !('hostPath' in source), users, writers })
      if (hasTemplate(mount.target) || (mount.type === 'bind' && hasTemplate(mount.source)))
        this.#draft.note(app, at, 'Kubernetes fills in no template in a path')
    }
    return mounted
  }

  #volumeOf(app: ExportedService, mount: Mount, at: string): Translated {
    if (mount.type === 'tmpfs') {
      const sizeLimit = mount.sizeBytes && bytesQuantity(mount.sizeBytes)
      return { wanted: mount.target, source: { emptyDir: { medium: 'Memory', sizeLimit } } }
    }
    const store = this.#stores.get(this.#storeOf(mount) ?? '')
    if (store !== undefined) return this.#claimed(app, mount, store, at)
    if (mount.type === 'files') {
      const { name, source, key } = this.#payloads.sent(app, at, mount.source, this.#isFile(mount))
      return { wanted: name, source, subPath: key, readOnly: true }
    }
    if (mount.type !== 'bind') {
      const reason = `${mount.target} is an emptyDir, which hides the image's files and is deleted with its pod; to see those files, remove the mount`
      this.#draft.note(app, at, reason)
      return { wanted: mount.target, source: { emptyDir: {} } }
    }
    const { displayPath, files } = this.#draft.input.paths?.get(mount.source) ?? {}
    if (displayPath === undefined || files === undefined) return this.#onNode(app, mount, at)
    const { name, source, key } = this.#payloads.folder(app, at, displayPath, files)
    if (!mount.readOnly) this.#draft.note(app, at, `${displayPath} is mounted read-only, from ${name}`)
    return { wanted: name, source, subPath: key, readOnly: true }
  }

  #onNode(
    app: ExportedService,
    { source: path, createSource, readOnly, propagation = 'private' }: BindMount,
    at: string,
  ): Translated {
    const isSocket = path.endsWith('.sock')
    const reason = path.endsWith('docker.sock')
      ? "Kubernetes' nodes seldom run Docker, and Docker does not know their pods"
      : `${path} is a hostPath: each node has its own, and a pod may move to another node; keep data in a claim`
    this.#draft.note(app, at, reason)
    const isShared = propagation.endsWith('shared')
    const isPrivileged = app.resolved.task.container?.privileged === true
    if (isShared && !isPrivileged) this.#draft.note(app, at, 'only a privileged container passes its mounts to the node')
    // The path may be a file, which `DirectoryOrCreate` would refuse.
    const type = createSource && !readOnly && !isSocket && !/\.\w+$|^\/(?:etc|dev)\//.test(path) ? 'DirectoryOrCreate' : undefined
    return {
      wanted: `host-${posix.basename(path)}`,
      source: { hostPath: { path: posix.normalize(path), type } },
      mountPropagation: propagation.endsWith('private')
        ? undefined
        : isShared && isPrivileged
          ? 'Bidirectional'
          : 'HostToContainer',
    }
  }

  #claimed(app: ExportedService, mount: Exclude<Mount, { type: 'tmpfs' }>, store: Store, at: string): Translated {
    const draft = this.#draft
    const isVolume = mount.type === 'volume'
    const near = plainName(
      replaceTemplates(isVolume ? draft.short(store.source) : `${[...store.users][0]?.name}-${posix.basename(store.source)}`, ''),
    )
    const subPath = posix.join(claimFolder, isVolume ? '' : posix.relative(store.source, mount.source))
    const isOnNodes = app.resolved.mode.isGlobal && !store.isShared
    const wanted = isOnNodes || isForEachPod(store) ? this.#ownName(isOnNodes ? '' : app.name, near, store) : near
    if (wanted !== near) draft.note(app, at, `an earlier mount has the name ${near}, so this one is ${wanted}; keep their order`)
    if (isOnNodes) {
      const path = posix.join('/var/lib', plainName(draft.input.stack), wanted, subPath)
      draft.note(app, at, `the pods of a DaemonSet cannot each have a claim, so they use ${path} on each node; it starts empty`)
      const others = [...store.users].flatMap(({ name, resolved }) => (resolved.mode.isGlobal ? [] : name)).join(', ')
      if (others !== '') draft.note(app, at, `the data is no longer shared with ${others}; x-skein-shared gives all one claim`)
      return { wanted, source: { hostPath: { path, type: 'DirectoryOrCreate' } } }
    }
    const annotations = isVolume ? annotationsFrom(draft, app, mount.labels, at) : undefined
    const spec = {
      accessModes: [store.isShared ? 'ReadWriteMany' : 'ReadWriteOnce'],
      resources: { requests: { storage: claimSize } },
    }
    const empty = `of ${claimSize} that starts empty, without the ${isVolume ? "image's files and the volume's data" : "folder's files"}`
    if (!isVolume && !mount.readOnly && this.#filesOf(mount) !== undefined)
      draft.note(app, at, 'if the pods only read this folder, add :ro, and its files are stored in a ConfigMap')
    if (isForEachPod(store)) {
      draft.note(app, at, `each pod gets a claim ${empty}; check the size, and copy the data`)
      store.guard ??= this.#addGuard(mount, store, `${wanted}-${app.name}-${usesSlot(app) ? 1 : 0}`)
      return { wanted, source: {}, subPath, guard: store.guard, template: { metadata: { annotations }, spec } }
    }
    if (store.claim === undefined) {
      store.claim = draft.take('PersistentVolumeClaim', wanted)
      draft.add('PersistentVolumeClaim', { name: store.claim, annotations }, { spec })
      store.guard = this.#addGuard(mount, store, store.claim)
      const needs = store.isShared ? 'its StorageClass must offer ReadWriteMany' : 'its pods are kept on one node'
      draft.note(app, at, `${store.claim} is a claim ${empty}; ${needs}; check the size, and copy the data`)
    }
    if (fitsStatefulSet(store)) draft.note(app, at, carryOverHint(app, wanted, store.claim))
    if (!store.isCommon) draft.note(app, at, `the template is not filled in, so all pods share ${store.claim}`)
    return { wanted: store.claim, source: { persistentVolumeClaim: { claimName: store.claim } }, subPath, guard: store.guard }
  }

  /**
   * A claim's name depends on its users, and the export cannot see what was applied before. So an immutable ConfigMap records the
   * first name: `kubectl apply` refuses another, and pods that lack their key wait instead of serving an empty claim.
   */
  #addGuard({ type }: Mount, { source }: Store, claim: string): Guard {
    const draft = this.#draft
    const data =
      type === 'volume' ? draft.short(source) : `folder-${plainName(draft.input.paths?.get(source)?.displayPath ?? source)}`
    const name = draft.take('ConfigMap', `claim-of-${replaceTemplates(data, '')}`)
    const comment = `If kubectl refuses this change, the data is in another claim than ${claim}. Save the data. Delete this ConfigMap and the old and new workloads that use it, with --cascade=foreground. Then apply, and copy the data in.`
    draft.add('ConfigMap', { name, comment }, { immutable: true, data: { [claim]: claim } })
    return { name, key: claim }
  }

  /**
   * Returns a name that is unique within the scope. Otherwise `./a/data` and `./b/data` would get the same name, which would
   * merge their files.
   * @param scope A StatefulSet, or '' for host paths.
   */
  #ownName(scope: string, near: string, store: Store): string {
    let name = near
    for (let count = 2; (this.#named.get(`${scope}/${name}`) ?? store) !== store; count++) name = `${near}-${count}`
    this.#named.set(`${scope}/${name}`, store)
    return name
  }

  /** The volume's name, or the outermost written folder that holds the mount. Undefined if the mount needs no claim. */
  #storeOf(mount: Mount): string | undefined {
    if (mount.type === 'tmpfs') return undefined
    if (mount.type === 'volume') return mount.source
    if (mount.type === 'bind' && !this.#isLocal(mount)) return undefined
    // A file must not become a folder of an empty claim.
    if (this.#isFile(mount)) return undefined
    let outermost: string | undefined
    for (let path = mount.source; path !== posix.dirname(path); path = posix.dirname(path))
      if (this.#written.has(path)) outermost = path
    const hasFiles = mount.type === 'files' ? mount.digest !== undefined : this.#filesOf(mount) !== undefined
    return outermost ?? (hasFiles ? undefined : mount.source)
  }

  /** The spec does not record whether an uploaded path is a file, so that is guessed from its name. */
  #isFile(mount: BindMount | FilesMount): boolean {
    if (mount.type === 'bind') return this.#filesOf(mount)?.[0]?.path === ''
    return mount.digest !== undefined && /(?:\.(?!d$)[a-z]\w*|[a-z]file)$/i.test(mount.source)
  }

  #isLocal(mount: Mount): mount is BindMount {
    return mount.type === 'bind' && this.#draft.input.paths?.has(mount.source) === true
  }

  #filesOf({ source }: { readonly source: string }) {
    return this.#draft.input.paths?.get(source)?.files
  }

  #groupOnOneNode({ users }: Store): void {
    const apps = [...users].filter(({ resolved }) => !resolved.mode.isGlobal)
    const [first] = apps
    if (first === undefined) return
    const group = this.#groups.get(first) ?? { name: first.name, members: [] }
    for (const app of apps.flatMap((each) =>
      this.#groups.get(each) === group ? [] : (this.#groups.get(each)?.members ?? each),
    )) {
      this.#groups.set(app, group)
      group.members.push(app)
    }
  }
}

interface Translated extends Omit<PodVolumeMount, 'name' | 'mountPath'> {
  /** What the pod's volume should be called. */
  readonly wanted: string
  readonly source: object
  readonly guard?: Guard | undefined
  readonly template?: { readonly metadata: object; readonly spec: object }
}

function writes({ promises }: ExportedService, data: string | undefined): boolean {
  return promises.mounts.some((mount) => mount.isWritten && mount.data === data)
}

/** Replicas that share their data need one claim. */
function isForEachPod(store: Store): boolean {
  const isAlone = ({ spec, resolved }: ExportedService): boolean => (spec.autoscale?.max ?? resolved.mode.replicas) <= 1
  return fitsStatefulSet(store) && (!store.isCommon || [...store.users].every(isAlone))
}

function carryOverHint({ name }: ExportedService, volume: string, claim: string): string {
  const earlier = `an export of one replica, or by skein 0.5.0, gave each pod a claim ${volume}-${name}-N`
  const steps = `save it with kubectl cp, run kubectl delete statefulset ${name}, apply, and copy it into a new pod`
  return `the replicas share the claim ${claim}; ${earlier}; to carry that data over, ${steps}`
}

/** Only a StatefulSet gives each pod a claim. A pre-deploy Job could not mount such a claim. */
function fitsStatefulSet({ source, users, isShared }: Store): boolean {
  const [app] = users
  if (app === undefined || users.size > 1 || app.isJob || app.resolved.mode.isGlobal) return false
  return app.spec.preDeploy === undefined && (hasTemplate(source) || !isShared)
}
