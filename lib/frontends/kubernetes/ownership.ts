/** Lets a user without root write its volumes. Docker gives a new volume the owner of the image's directory, and Kubernetes root. */

import { posix } from 'node:path'
import { escapeDollars, unlessEmpty } from '../../runtime/drivers/kubernetes/pod-names.js'
import { numericId } from '../../runtime/drivers/kubernetes/pod-security.js'
import type { PodContainer } from '../../runtime/drivers/kubernetes/pod-types.js'
import type { ExportDraft, ExportedService } from './draft.js'
import type { DataFolder } from './storage.js'

/** Kubernetes adds a pod's `fsGroup` to the groups of its user, so any number serves a user that only the image knows. */
const anyGroup = 1000
/** The service's own image may have neither `mkdir` nor `chown`. */
const initImage = 'docker.io/library/busybox:1'
const confined = { capabilities: { drop: ['ALL'] }, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true }
const asRoot = { ...confined, runAsUser: 0, capabilities: { drop: ['ALL'], add: ['CHOWN'] } }

/** The members of the pod's security context that open its claims to its user. */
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
  // By default, each start would open all files to the group again, which programs refuse for their keys.
  return claims.length > 0 && fsGroup ? { fsGroup, fsGroupChangePolicy: 'OnRootMismatch' } : undefined
}

/**
 * The owner makes its folder in a claim, which Pod Security allows. Every pod of the claim does that in the owner's name, because
 * the kubelet would make the folder for root. `fsGroup` does not apply to a node's folder, so that needs root.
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

/** The first numeric user without root that writes the folder. */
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
