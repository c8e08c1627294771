/** Follows all task pods of one peer with a single Kubernetes list-and-watch loop, which lists again after any failure. */
import { createInterface } from 'node:readline'
import { messageOf } from '../../../base/errors.js'
import { type KubernetesApi, retryMs, statusOf } from './api.js'
import type { LivePod } from './live-pod.js'

/** The label on a peer's task pods. Its value is the uid of the peer's own pod. */
export const peerLabel = 'skein.peer'

export interface PodWatcher {
  foundOwner(uid: string): void
  /** Called before the pods are listed. Returns the function that receives the list. */
  listing(): (pods: readonly LivePod[]) => void
  changed(pod: LivePod, isGone: boolean): void
  /** Called with undefined when the watch works. */
  onTrouble(reason: string | undefined): void
}

/** The server ends a watch after this time. A connection that has died silently goes unnoticed for a little longer. */
const watchSeconds = 45

/** Runs until the client closes. Never rejects. */
export async function watchPods(api: KubernetesApi, ownPod: string, watcher: PodWatcher): Promise<void> {
  let owner: string | undefined
  let version: string | undefined
  for (let failures = 0; !api.closed.aborted;) {
    try {
      owner ??= (await api.call<LivePod>('GET', `pods/${ownPod}`)).metadata.uid
      watcher.foundOwner(owner)
      const labelSelector = `${peerLabel}=${owner}`
      if (version === undefined) {
        const listed = watcher.listing()
        const list = await api.call<LivePod & { items: LivePod[] }>('GET', 'pods', { query: { labelSelector } })
        listed(list.items)
        version = list.metadata.resourceVersion
      }
      const beganMs = performance.now()
      version = await follow(api, labelSelector, version, watcher)
      // A server or proxy that ends every watch at once must not cause a busy loop.
      if (performance.now() - beganMs < 1_000) await api.pause(retryMs(failures++, undefined))
      else failures = 0
    } catch (error) {
      if (api.closed.aborted) return
      version = undefined
      const advice = owner === undefined && statusOf(error) === 404 ? "; give the driver the name of the peer's own pod" : ''
      if (statusOf(error) !== 410) watcher.onTrouble(messageOf(error) + advice)
      await api.pause(retryMs(failures++, error))
    }
  }
}

/** Resolves with the version at which the next watch goes on, or with undefined if the pods must be listed again. */
async function follow(api: KubernetesApi, labelSelector: string, from: string, watcher: PodWatcher): Promise<string | undefined> {
  const query = { labelSelector, resourceVersion: from, watch: '1', allowWatchBookmarks: '1', timeoutSeconds: `${watchSeconds}` }
  const response = await api.open('GET', 'pods', { query, signal: AbortSignal.timeout((watchSeconds + 10) * 1_000) })
  watcher.onTrouble(undefined)
  let version = from
  try {
    for await (const line of createInterface({ input: response })) {
      const { type, object } = JSON.parse(line) as { type: string; object: LivePod }
      // Such as 410: the server has forgotten the version.
      if (type === 'ERROR') return undefined
      version = object.metadata.resourceVersion
      if (type !== 'BOOKMARK') watcher.changed(object, type === 'DELETED')
    }
    return version
  } catch {
    // the connection broke; the next request shows whether the server is down
    return undefined
  } finally {
    response.destroy()
  }
}
