/**
 * Makes the volumes of an exported pod writable for a non-root user, with `fsGroup` and init containers. Docker gives a new
 * volume the owner of the image's directory, whereas Kubernetes gives it to root.
 *
 * A `DataFolder` is a mounted folder that starts empty, in a claim (a PersistentVolumeClaim) or a hostPath. Its `users` are the
 * services that mount the volume, and its `writers` those that write to this folder.
 */

import { posix } from 'node:path'
import { escapeDollars, unlessEmpty } from '../../runtime/drivers/kubernetes/pod-names.js'
import { numericId } from '../../runtime/drivers/kubernetes/pod-security.js'
import type { PodContainer } from '../../runtime/drivers/kubernetes/pod-types.js'
import type { ExportDraft, ExportedService } from './draft.js'
import type { DataFolder } from './storage.js'

/** Kubernetes adds a pod's `fsGroup` to its user's groups, so an arbitrary id works when only the image specifies the user. */
const anyGroup = 1000
/** The service's own image may have neither `mkdir` nor `chown`. */
const initImage = 'docker.io/library/busybox:1'
const confined = { capabilities: { drop: ['ALL'] }, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true }
const asRoot = { ...confined, runAsUser: 0, capabilities: { drop: ['ALL'], add: ['CHOWN'] } }

/** The fields of the pod's security context that give its user access to its claims. */
export function claimAccessOf(draft: ExportDraft, app: ExportedService, folders: readonly DataFolder[]): object | undefined {
  const { uid, gid } = idsOf(app)
  const claims = folders.filter((each) => each.isClaim && (uid !== undefined || !each.mount.readOnly || ownerOf(each)))
  const fsGroup = !uid && !gid && hasPrivateFile(app) ? undefined : (groupOf(claims) ?? (uid === undefined ? anyGroup : 0))
  for (const { at, isClaim, mount } of uid === undefined ? folders.filter((each) => !(fsGroup && ownerOf(each))) : []) {
    const access =
      isClaim && fsGroup
        ? ", and fsGroup lets the image's user write; if that user must own it"
        : '; if the image has another user'
    if (!mount.readOnly) draft.note(app, at, `${mount.mountPath} belongs to root${access}, set \`user\` to its number`)
  }
  // By default, every start would make all files accessible to the group again, and programs reject key files with such
  // permissions.
  return claims.length > 0 && fsGroup ? { fsGroup, fsGroupChangePolicy: 'OnRootMismatch' } : undefined
}

/**
 * Builds the init containers that set folder ownership. A folder in a claim is created by running `mkdir` as its owner, which Pod
 * Security allows. Every pod that mounts the claim does so, because the kubelet would otherwise create the folder as root.
 * `fsGroup` does not apply to a hostPath, so that needs `chown` as root.
 */
export function initContainersOf(
  draft: ExportDraft,
  app: ExportedService,
  folders: readonly DataFolder[],
  main: PodContainer,
): object[] | undefined {
  const steps = new Map<string, { command: readonly string[]; securityContext: object; mounts: DataFolder['mount'][] }>()
  for (const folder of folders) {
    const { uid, gid = uid } = folder.isClaim ? (ownerOf(folder) ?? {}) : folder.mount.readOnly ? {} : idsOf(app)
    if (!uid || (!idsOf(app).uid && hasPrivateFile(app))) continue
    const hint = `if the nodes cannot pull ${initImage}, name another image`
    if (steps.size === 0) draft.note(app, folder.at, `an init container gives the volumes to user ${uid}; ${hint}`)
    const command = folder.isClaim ? ['mkdir', '-p', '-m', '775'] : ['chown', `${uid}:${gid}`]
    const securityContext = folder.isClaim ? { ...confined, runAsUser: uid, runAsGroup: gid, runAsNonRoot: true } : asRoot
    const name = `skein-${command[0]}-${uid}`
    steps.set(name, { command, securityContext, mounts: [...(steps.get(name)?.mounts ?? []), folder.mount] })
  }
  const containers = [...steps].map(([name, { command, securityContext, mounts }]) => ({
    name,
    image: initImage,
    command: [...command, ...mounts.map((mount) => escapeDollars(posix.join('/volumes', mount.name, mount.subPath ?? '')))],
    // A quota may demand them of every container.
    resources: main.resources,
    volumeMounts: [...new Set(mounts.map((mount) => mount.name))].map((each) => ({ name: each, mountPath: `/volumes/${each}` })),
    securityContext,
  }))
  return unlessEmpty(containers)
}

/** The first numeric, non-root user that writes to the folder. */
function ownerOf({ writers }: DataFolder): ReturnType<typeof idsOf> | undefined {
  return writers.map(idsOf).find(({ uid }) => uid)
}

/** Pods that share a claim must agree on its group. Otherwise each start would take the files from the other pod. */
function groupOf(claims: readonly DataFolder[]): number | undefined {
  const groups = claims.toSorted((a, b) => b.users.size - a.users.size).flatMap(({ users }) => [...users].map(idsOf))
  return groups.map(({ uid, gid }) => gid || uid).find(Boolean)
}

/** `fsGroup` opens secrets and configs to the group too. */
function hasPrivateFile({ resolved: { task } }: ExportedService): boolean {
  return [...task.secrets, ...task.configs].some(({ mode = 0o444, uid, gid }) => !(mode & 0o040 || uid || gid))
}

function idsOf({ resolved }: ExportedService): { readonly uid: number | undefined; readonly gid: number | undefined } {
  const [uid, gid = uid] = resolved.task.container?.user?.split(':').map(numericId) ?? []
  return { uid, gid }
}
