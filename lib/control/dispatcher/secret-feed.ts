/** Tracks which secrets one worker has. Unlike other payloads, an ACME certificate may not exist yet, and its value changes. */
import { mountedCertificateOf } from '../../model/traffic/mounted-certificate.js'
import type { AssignedPayload } from '../../protocol/contract/peers/session.js'
import { openForTask, ownsHost, renewedSecretOf } from '../../protocol/store/resources/service/mounted-certificates.js'
import type { StoreView } from '../../protocol/store/view.js'
import { PayloadFeed } from './payload-feed.js'

export class SecretFeed {
  readonly #feed = new PayloadFeed()
  /** For each certificate, the state in which it was last sent. */
  #states = new Map<string, string>()

  beginAnew(): void {
    this.#feed.beginAnew()
    this.#states.clear()
  }

  /**
   * A worker applies `drop` before `pieces`, and a task waits for a value that the worker lacks. Dropping a changed certificate at
   * once thus keeps a new task from starting with the old one, which the worker may also have from an earlier session.
   */
  next(
    view: StoreView,
    needed: ReadonlySet<string>,
    availableBytes: number,
    open: (id: string) => Uint8Array | undefined,
  ): { readonly drop: readonly string[]; readonly pieces: readonly AssignedPayload[] } {
    const available = new Set(needed)
    const changed = new Set<string>()
    const states = new Map<string, string>()
    for (const id of needed) {
      const [mounted, secret] = [mountedCertificateOf(id), renewedSecretOf(view, id)]
      if (mounted === undefined && secret === undefined) continue
      // A namespace can gain or lose the certificate's names.
      const grants = mounted && [ownsHost(view, mounted), view.namespace(mounted.namespace ?? '')?.hosts]
      states.set(id, JSON.stringify([secret?.version, grants]))
      if (secret === undefined) available.delete(id)
      if (states.get(id) !== this.#states.get(id)) changed.add(id)
    }
    this.#states = states
    const drop = new Set([...this.#feed.dropped(available.difference(changed)), ...changed])
    return { drop: [...drop], pieces: this.#feed.next(available, availableBytes, (id) => openForTask(view, id, open)) }
  }
}
