/** A transaction reads a view, collects operations and submits them as one command. */
import { isSkeinError } from '../../base/errors.js'
import type { Op } from './command.js'
import type { Store, SubmitOptions } from './store.js'
import type { StoreView } from './view.js'

export interface Transaction {
  readonly view: StoreView
  add(...ops: readonly Op[]): void
}

export interface TransactionOptions extends SubmitOptions {
  /** How often to retry on a fresh view after a version conflict. Default 0: the conflict is thrown. */
  readonly retriesMax?: number
}

/**
 * Runs the synchronous `work`, possibly several times, and submits its operations as one command. Resolves with the result of
 * `work` and the command's version.
 * A repeated `requestId` returns the first command's version. Ids made by the repeated `work` were not stored, so look the object
 * up by name.
 * @throws {SkeinError} as `Store.submit`, and whatever `work` throws: then nothing was submitted
 */
export async function transact<T>(
  store: Pick<Store, 'view' | 'submit'>,
  work: (transaction: Transaction) => T,
  { retriesMax = 0, ...options }: TransactionOptions,
): Promise<{ readonly value: T; readonly version: number }> {
  for (let attempt = 0; ; attempt++) {
    const ops: Op[] = []
    const value = work({ view: store.view(), add: (...more) => ops.push(...more) })
    try {
      const { version } = await store.submit(ops, attempt === 0 ? options : { ...options, ...retryId(options, attempt) })
      return { value, version }
    } catch (error) {
      if (attempt >= retriesMax || !isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) throw error
    }
  }
}

/**
 * Each attempt needs its own id, because rejections are remembered too. Derived ids let the caller's retry find the same outcomes.
 */
function retryId({ requestId }: SubmitOptions, attempt: number): { readonly requestId?: string } {
  return requestId === undefined ? {} : { requestId: `${requestId}.${attempt}` }
}
