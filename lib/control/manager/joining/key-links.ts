/**
 * Manages the connections (links) that clients open to this manager with an access key. It admits them, closes them when their
 * key is revoked or expires, and records the hour in which each key was last used. An access key pins an anchor: a key pair
 * through which the client verifies the cluster's root certificates.
 */
import { nanoid } from 'nanoid'
import type { Clock } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { parseHostPort } from '../../../base/host-port.js'
import { holderOf, hourOf, idOfKey, type KeyAnchor, type KeyHolder, labelOfKey } from '../../../model/tenants/access-key.js'
import { inNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import type { LinkPool } from '../../../overlay/transport/index.js'
import { type AccessKeyLookup, chainToAnchor, serverNameOfPin, trustOf } from '../../../protocol/security/index.js'
import { rejectionOfKey, unknownKey } from '../../../protocol/store/resources/access-key/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { ControlServer } from '../api/control-server.js'

export interface KeyLinksDeps {
  readonly clock: Clock
  readonly pool: Pick<LinkPool, 'linksOfRole'>
  readonly control: Pick<ControlServer, 'call' | 'audit'>
  view(): StoreView
  /** Decrypts an anchor's private key. */
  open(anchor: KeyAnchor): Uint8Array
}

type Rejection = SkeinError<'ERR_SKEIN_BAD_ACCESS_KEY'>

/** A revoked key must lose its streams within a second, and a follower learns of the revocation up to a heartbeat late. */
const checkIntervalMs = 250
/** A failed report of use is repeated after this time. */
const reportMs = 10_000

const closeReasons = {
  revoked: 'the access key was revoked',
  expired: 'the access key has expired',
  unknown: 'the access key is unknown',
}

export class KeyLinks implements AccessKeyLookup {
  readonly #deps: KeyLinksDeps
  /** By anchor, for one version of the roots. */
  readonly #chains = new Map<string, { readonly version: number; readonly chain: readonly Uint8Array[] }>()
  readonly #used = new Set<string>()
  /** Reported in this manager's present hour. The record has the leader's hour, which may differ. */
  #reported = { hourMs: 0, ids: new Set<string>() }
  #isReporting = false
  #reportFromMs = 0
  #cancelChecks: (() => void) | undefined
  #isStopped = false

  constructor(deps: KeyLinksDeps) {
    this.#deps = deps
  }

  /** The certificates that link the cluster's roots to an anchor. The client names its anchor in the TLS server name. */
  chainFor(serverName: string): readonly Uint8Array[] | undefined {
    const view = this.#deps.view()
    const anchor = [...view.keyAnchors()].find(({ id }) => serverNameOfPin(id) === serverName)
    if (anchor === undefined || view.cluster === undefined) return undefined
    const { id, access, version } = view.cluster
    const known = this.#chains.get(anchor.id)
    if (known?.version === version) return known.chain
    const chain = chainToAnchor(anchor, this.#deps.open(anchor), trustOf(id, access).roots)
    this.#chains.set(anchor.id, { version, chain })
    return chain
  }

  namespaceOf(fingerprint: string): string | undefined {
    return this.holder(fingerprint)?.namespace
  }

  /** The key with this fingerprint, even if it has expired or was revoked. */
  holder(fingerprint: string): KeyHolder | undefined {
    const [view, id] = [this.#deps.view(), idOfKey(fingerprint)]
    const key = view.accessKey(id)
    if (key === undefined) return view.revokedKey(id)
    return key.fingerprint === fingerprint ? holderOf(key) : undefined
  }

  rejection(fingerprint: string): Rejection | undefined {
    const { view, clock } = this.#deps
    const key = this.holder(fingerprint)
    return key === undefined ? unknownKey() : rejectionOfKey(view(), key.id, clock.wallMs())
  }

  /** Like `rejection`, for a new link. A link that is admitted is watched from then on. */
  admit(fingerprint: string, remote: string): SkeinError | undefined {
    if (this.#isStopped) return new SkeinError('ERR_SKEIN_STOPPED', 'this manager is stopping', { what: 'manager' })
    const rejection = this.rejection(fingerprint)
    if (rejection !== undefined) {
      this.#audit(fingerprint, remote, rejection)
      return rejection
    }
    this.#cancelChecks ??= this.#deps.clock.every(checkIntervalMs, () => this.#check())
    this.#recordUse(fingerprint)
    void this.#report()
    return undefined
  }

  /** Closes the links, because a demoted peer has no key records and would not notice a revocation. */
  stop(): void {
    this.#isStopped = true
    this.#cancelChecks?.()
    for (const link of this.#deps.pool.linksOfRole('key')) link.close('the peer is no longer a manager')
  }

  /**
   * Audits a rejected connection. Unknown keys are skipped: they have no name or namespace, and anybody can generate any number
   * of them.
   */
  #audit(fingerprint: string, remote: string, { code, detail }: Rejection): void {
    const key = this.holder(fingerprint)
    if (key === undefined) return
    const from = parseHostPort(remote)?.host ?? remote
    const fields = { by: labelOfKey(key), from, action: 'connect', name: '', detail: detail.reason, error: code }
    // A later namespace of the same name must not learn of its predecessor's keys.
    const view = this.#deps.view()
    const isFormer =
      (view.revokedKey(key.id)?.revokedAtMs ?? Number.POSITIVE_INFINITY) <= (view.namespace(namespaceOf(key))?.createdAtMs ?? 0)
    void this.#deps.control.audit.recordRejection({ ...fields, ...(!isFormer && inNamespace(key.namespace)) })
  }

  #check(): void {
    for (const link of this.#deps.pool.linksOfRole('key')) {
      const rejection = this.rejection(link.identity.key)
      if (rejection === undefined) this.#recordUse(link.identity.key)
      else link.close(closeReasons[rejection.detail.reason])
    }
    void this.#report()
  }

  #recordUse(fingerprint: string): void {
    const [id, hourMs] = [idOfKey(fingerprint), hourOf(this.#deps.clock.wallMs())]
    if (this.#reported.hourMs !== hourMs) this.#reported = { hourMs, ids: new Set() }
    if (this.#reported.ids.has(id) || this.#deps.view().accessKey(id)?.usedAtMs === hourMs) return
    this.#reported.ids.add(id)
    this.#used.add(id)
  }

  /** Never rejects. */
  async #report(): Promise<void> {
    const { clock, control } = this.#deps
    if (this.#isReporting || this.#used.size === 0 || clock.now() < this.#reportFromMs) return
    const ids = [...this.#used]
    this.#isReporting = true
    try {
      await control.call('access.used', { ids }, { requestId: nanoid(), deadlineMs: reportMs })
      for (const id of ids) this.#used.delete(id)
    } catch {
      this.#reportFromMs = clock.now() + reportMs // the ids stay for the next attempt
    } finally {
      this.#isReporting = false
    }
  }
}
