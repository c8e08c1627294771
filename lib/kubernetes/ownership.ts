/** Lets a user without root write its volumes. Docker gives a new volume the owner of the image's directory, and Kubernetes root. */

import { posix } from 'node:path'
import { literal, unlessEmpty } from '../drivers/kubernetes/pod-names.js'
import { numericId } from '../drivers/kubernetes/pod-security.js'
import type { Container } from '../drivers/kubernetes/pod-types.js'
import type { App, Draft } from './draft.js'
import type { DataFolder } from './storage.js'

/** Kubernetes adds a pod's `fsGroup` to the groups of its user, so any number serves a user that only the image knows. */
const anyGroup = 1000
const asRoot = { runAsUser: 0, capabilities: { drop: ['ALL'], add: ['CHOWN'] }, allowPrivilegeEscalation: false }

/** The members of the pod's security context that open its claims to its user. */
export function claimAccessOf(draft: Draft, app: App, folders: readonly DataFolder[]): object | undefined {
  const { uid, gid } = idsOf(app)
  const claims = folders.filter(({ isClaim, mount }) => isClaim && (uid !== undefined || !mount.readOnly))
  const fsGroup = uid === undefined ? groupForImage(app, claims) : gid || uid
  for (const { at, isClaim, mount } of uid === undefined ? folders : []) {
    const access =
      isClaim && fsGroup
        ? ", and fsGroup lets the image's user write; if that user must own it"
        : '; if the image has another user'
    if (!mount.readOnly) draft.note(app, at, `${mount.mountPath} belongs to root${access}, set \`user\` to its number`)
  }
  // By default, each start would open all files to the group again, which programs refuse for their keys.
  return claims.length > 0 && fsGroup ? { fsGroup, fsGroupChangePolicy: 'OnRootMismatch' } : undefined
}

/** The user makes its own folder in a claim, which Pod Security allows. `fsGroup` does not apply to a node's folder, so that needs root. */
export function initContainersOf(draft: Draft, app: App, folders: readonly DataFolder[], main: Container): object[] | undefined {
  const { uid, gid } = idsOf(app)
  const steps = [
    { isClaim: true, words: ['mkdir', '-p', '-m', '775'], securityContext: main.securityContext },
    { isClaim: false, words: ['chown', `${uid}:${gid}`], securityContext: asRoot },
  ]
  const containers = steps.flatMap(({ isClaim, words, securityContext }) => {
    const own = folders.filter((folder) => folder.isClaim === isClaim && !folder.mount.readOnly)
    if (!uid || own[0] === undefined) return []
    const remedy = `if the image has no ${words[0]}, give that container the image busybox`
    draft.note(app, own[0].at, `an init container gives the volumes to user ${uid}; ${remedy}`)
    return {
      name: `skein-${words[0]}`,
      image: main.image,
      command: [...words, ...own.map(({ mount }) => literal(posix.join('/volumes', mount.name, mount.subPath ?? '')))],
      // A quota may demand them of every container.
      resources: main.resources,
      volumeMounts: [...new Set(own.map(({ mount }) => mount.name))].map((name) => ({ name, mountPath: `/volumes/${name}` })),
      securityContext,
    }
  })
  return unlessEmpty(containers)
}

/** Pods that share a claim must agree on its group. None if a file must stay private, because `fsGroup` opens secrets too. */
function groupForImage({ resolved: { task } }: App, claims: readonly DataFolder[]): number | undefined {
  if ([...task.secrets, ...task.configs].some(({ mode = 0o444, uid, gid }) => !(mode & 0o040 || uid || gid))) return undefined
  return claims.flatMap(({ users }) => [...users].map(idsOf).map(({ uid, gid }) => gid || uid)).find(Boolean) ?? anyGroup
}

function idsOf({ resolved }: App): { readonly uid: number | undefined; readonly gid: number | undefined } {
  const [uid, gid = uid] = resolved.task.container?.user?.split(':').map(numericId) ?? []
  return { uid, gid }
}
