import { messageOf } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { openSecret } from '../../../protocol/security/index.js'
import type { Store } from '../../../protocol/store/store.js'

export interface SecretOpenerDeps {
  readonly cluster: string
  readonly dataKey: Uint8Array
  readonly logger: Logger
}

/** Looks up and decrypts secrets. A missing or undecryptable secret yields undefined, and its tasks are rejected. */
export function secretOpener(store: Pick<Store, 'view'>, deps: SecretOpenerDeps): (id: string) => Uint8Array | undefined {
  return (id) => {
    const secret = store.view().secret(id)
    try {
      return secret && openSecret(secret, deps)
    } catch (error) {
      deps.logger.error({ secret: id, error: messageOf(error) }, 'a secret cannot be opened; tasks that need it are refused')
      return undefined
    }
  }
}
