import type { Clock } from '../../../base/clock.js'
import { RejectedNodeTracker } from '../../../model/cluster.js'
import type { LinkPool } from '../../../overlay/transport/index.js'
import type { ManagerAddress } from '../../../protocol/contract/peers/session.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { RaftLinks } from './raft-links.js'

export interface MeshDeps {
  /** Own node id. */
  readonly node: string
  readonly clock: Clock
  readonly pool: Pick<LinkPool, 'keep' | 'release' | 'forget'>
  readonly links: Pick<RaftLinks, 'learn'>
  view(): StoreView
  /** The recorded managers that are worth dialling. */
  managers(): readonly { readonly id: string; readonly address: string }[]
  /** The managers learned when joining. Used until the tables list any. */
  readonly known: readonly ManagerAddress[]
}

/** The link to a demoted manager is kept this long, so that the node can learn of its demotion. */
const releaseDelayMs = 1_000
/** The pool keeps a connection (link) open on behalf of named users. This is the mesh's name. */
const user = 'mesh'

/** Keeps a link to every other manager in the records, so that the managers form a full mesh. */
export class ManagerMesh {
  readonly #deps: MeshDeps
  readonly #linked = new Set<string>()
  readonly #pendingReleases = new Map<string, () => void>()
  readonly #rejectedNodeTracker = new RejectedNodeTracker()

  constructor(deps: MeshDeps) {
    this.#deps = deps
  }

  /** Updates the links to match the current records. */
  learn(): void {
    const { node, pool, links, view, known } = this.#deps
    const managers = [...view().nodes()].filter(({ role }) => role === 'manager')
    for (const { id, raftId } of managers) if (raftId !== undefined) links.learn(raftId, id)
    const wanted = managers.length > 0 ? this.#deps.managers().map(({ id, address }) => ({ node: id, address })) : known
    for (const { node: id, address } of wanted) if (id !== node) this.#keep(id, address)
    for (const id of this.#linked) if (!wanted.some((each) => each.node === id)) this.#releaseLater(id)
    // Nodes that were removed from the cluster since the last call are dropped at once.
    for (const gone of this.#rejectedNodeTracker.since(view().cluster)) {
      this.#cancelRelease(gone)
      this.#linked.delete(gone)
      pool.forget(gone)
    }
  }

  stop(): void {
    for (const id of [...this.#pendingReleases.keys()]) this.#cancelRelease(id)
  }

  /** Releases all mesh links. Called after `stop` on a peer that continues as a worker. */
  release(): void {
    for (const id of [...this.#linked]) this.#release(id)
  }

  #keep(id: string, address: string): void {
    this.#cancelRelease(id)
    this.#linked.add(id)
    this.#deps.pool.keep(id, address, user)
  }

  #releaseLater(id: string): void {
    if (!this.#pendingReleases.has(id))
      this.#pendingReleases.set(
        id,
        this.#deps.clock.after(releaseDelayMs, () => this.#release(id)),
      )
  }

  #release(id: string): void {
    this.#cancelRelease(id)
    this.#linked.delete(id)
    this.#deps.pool.release(id, user)
  }

  #cancelRelease(id: string): void {
    this.#pendingReleases.get(id)?.()
    this.#pendingReleases.delete(id)
  }
}
