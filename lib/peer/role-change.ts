/**
 * Promotes or demotes a running peer. The node record holds the desired role (`becoming`). A node that sees it requests a new
 * certificate, and takes the role that the leader's response names.
 *
 * The writes are ordered so that a peer that crashes between any two asks again. A promotion saves the keys before the identity;
 * a demotion saves the identity before the keys. Raft data is deleted only after the identity says worker.
 */

import { isReplaced, replacedError } from '../base/installation.js'
import type { Logger } from '../base/logger.js'
import type { LinkPool } from '../overlay/transport/index.js'
import type { RenewResponse } from '../protocol/contract/peers/join.js'
import type { ManagerAddress } from '../protocol/contract/peers/session.js'
import { type KeyPair, mustRenew } from '../protocol/security/index.js'
import type { StoredIdentity } from './directory/state-dir.js'
import type { OwnKeys } from './keys/own-keys.js'
import type { ManagerPart } from './manager-part.js'

export interface RoleChangeDeps {
  readonly own: OwnKeys
  readonly pool: Pick<LinkPool, 'renewLinks'>
  readonly logger: Logger
  self(): StoredIdentity
  /** Stores a changed identity. It takes effect at once, and is on disk when this resolves. */
  keep(identity: StoredIdentity): Promise<void>
  /** The last known managers. */
  managers(): readonly ManagerAddress[]
  openManager(): Promise<ManagerPart>
  /** Adapts gossip and the control file (the credentials of CLI commands on this host) to the current role. */
  settle(): void
  /** Deletes the Raft log and the cluster's tables from this peer's disk. */
  forget(): Promise<void>
  /** Stops the peer with a fatal error. */
  fail(error: unknown): void
}

export class RoleChange {
  readonly #deps: RoleChangeDeps
  /** Serializes `begin` and the role changes. */
  #work: Promise<void> = Promise.resolve()
  #part: ManagerPart | undefined

  constructor(deps: RoleChangeDeps) {
    this.#deps = deps
  }

  /** Undefined on a worker. */
  get part(): ManagerPart | undefined {
    return this.#part
  }

  /** Starts in the stored role. @throws {SkeinError} as `ManagerPart.open`, and what `forget` throws */
  async begin(): Promise<void> {
    await this.#enqueue(async () => {
      if (this.#deps.self().role === 'manager') await this.#open()
      else await this.#deps.forget() // a demotion may have been cut short
    })
  }

  /**
   * Adopts a new certificate and the role that it names.
   * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE; the caller should retry the renewal
   */
  async renewed(keys: KeyPair, response: RenewResponse): Promise<void> {
    await this.#enqueue(() => this.#become(keys, response))
  }

  /**
   * Idempotent.
   * @param next Whether this manager is expected to return.
   */
  async stop(next: 'comes back' | 'never' = 'comes back'): Promise<void> {
    await this.#work
    await this.#part?.stop(next)
  }

  async #become(keys: KeyPair, response: RenewResponse): Promise<void> {
    const { self, logger, fail } = this.#deps
    const { role, raftId } = self()
    if (response.role === role && response.raftId === raftId) return await this.#adoptCertificate(keys, response)
    // skein's files were replaced on disk while this process ran, so a worker must restart before it can be promoted.
    if (role === 'worker' && isReplaced()) throw replacedError('this peer') // the manager's code is gone
    logger.info({ role, raftId, next: response.role, nextRaftId: response.raftId }, 'this node gets another role')
    try {
      if (role === 'manager') await this.#demote()
      await this.#assumeRole(keys, response)
    } catch (error) {
      fail(error) // the disk or the log is unusable; the next start resumes the change
      throw error
    }
  }

  async #adoptCertificate(keys: KeyPair, response: RenewResponse): Promise<void> {
    const { own, pool } = this.#deps
    const presentedRole = own.credentials.role
    await own.certified(keys, response, () => {
      // Existing connections are still authenticated with the old role, so reopen them. `was` is the role in which the leader saw
      // this peer's request.
      if (mustRenew({ role: response.was }) || presentedRole !== own.credentials.role) pool.renewLinks('new certificate')
    })
  }

  /** Takes on the new role. The peer is always a worker at this point. */
  async #assumeRole(keys: KeyPair, response: RenewResponse): Promise<void> {
    const { self, keep, settle } = this.#deps
    const { role, raftId } = response
    await this.#adoptCertificate(keys, response)
    if (role === 'manager' && raftId !== undefined) {
      await keep({ ...self(), role, raftId })
      settle()
      await this.#open()
    } else settle()
  }

  async #demote(): Promise<void> {
    const { self, keep, managers, forget } = this.#deps
    const others = managers().filter(({ node }) => node !== self().node)
    const part = this.#part
    this.#part = undefined
    await part?.stop()
    const { raftId: _, hasLog: __, founding: ___, ...rest } = self()
    await keep({ ...rest, role: 'worker', managers: others.map(({ node, address }) => ({ node, address })) })
    await forget()
    part?.manager.release()
  }

  async #open(): Promise<void> {
    this.#part = await this.#deps.openManager()
    this.#part.start()
  }

  #enqueue(action: () => Promise<void>): Promise<void> {
    const done = this.#work.then(action)
    this.#work = done.catch(() => undefined) // the caller receives the error through `done`
    return done
  }
}
