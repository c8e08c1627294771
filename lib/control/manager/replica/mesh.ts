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
const goodbyeMs = 1_000
const user = 'mesh'

/** Keeps a link to every other manager in the records, so that the managers form a full mesh. */
export class ManagerMesh {
  readonly #deps: MeshDeps
  readonly #linked = new Set<string>()
  readonly #goodbyes = new Map<string, () => void>()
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
    for (const id of this.#linked) if (!wanted.some((each) => each.node === id)) this.#takeLeave(id)
    for (const gone of this.#rejectedNodeTracker.since(view().cluster)) {
      this.#stay(gone)
      this.#linked.delete(gone)
      pool.forget(gone)
    }
  }

  stop(): void {
    for (const id of [...this.#goodbyes.keys()]) this.#stay(id)
  }

  /** Releases all mesh links. Called after `stop` on a peer that continues as a worker. */
  release(): void {
    for (const id of [...this.#linked]) this.#release(id)
  }

  #keep(id: string, address: string): void {
    this.#stay(id)
    this.#linked.add(id)
    this.#deps.pool.keep(id, address, user)
  }

  #takeLeave(id: string): void {
    if (!this.#goodbyes.has(id))
      this.#goodbyes.set(
        id,
        this.#deps.clock.after(goodbyeMs, () => this.#release(id)),
      )
  }

  #release(id: string): void {
    this.#stay(id)
    this.#linked.delete(id)
    this.#deps.pool.release(id, user)
  }

  #stay(id: string): void {
    this.#goodbyes.get(id)?.()
    this.#goodbyes.delete(id)
  }
}
