/** `kv.list`: reads the entries page by page. */

import type { KeyEntry, KeyList, KeyListOptions } from '../../protocol/contract/apps/kv.js'
import type { CallHead } from '../../protocol/contract/call.js'
import { headOf, invalidOption } from '../../protocol/contract/call-options.js'
import type { MethodParams, MethodResult } from '../../protocol/contract/control.js'
import { withPrintableValue } from './printable.js'

type Page = MethodResult<'kv.list'>

/** The entries and the version share the first page, which is read when either is first used. */
export function keyList(
  prefix: string,
  o: KeyListOptions | undefined,
  fetchPage: (params: MethodParams<'kv.list'>, head: CallHead) => Promise<Page>,
): KeyList {
  const head = () => headOf('kv.list', o, ['limit', 'start', 'after'])
  /** Validate the options now, before any page is read. */
  head()
  const { limit = Number.POSITIVE_INFINITY, start, after } = o ?? {}
  if (!(Number.isSafeInteger(limit) && limit >= 0) && limit !== Number.POSITIVE_INFINITY)
    throw invalidOption('limit', 'kv.list: limit: expected a whole number from 0', limit)
  let left = limit
  const read = (last: KeyEntry | undefined): Promise<Page> => {
    const past = last?.key ?? after
    const params = {
      prefix,
      ...(past !== undefined && { after: past }),
      ...(last?.namespace !== undefined && { afterIn: last.namespace }),
      ...(start !== undefined && { start }),
      ...(Number.isFinite(left) && { limit: left }),
    }
    return fetchPage(params, head())
  }
  let first: Promise<Page> | undefined
  const firstPage = (): Promise<Page> => {
    first ??= read(undefined)
    return first
  }
  async function* entries(): AsyncGenerator<KeyEntry> {
    for (let page = await firstPage(); ; page = await read(page.items.at(-1))) {
      yield* page.items.map(withPrintableValue)
      left -= page.items.length
      if (!page.more || left === 0) return
    }
  }
  const list: AsyncIterable<KeyEntry> = entries()
  return Object.defineProperty(list, 'version', { get: async () => (await firstPage()).version }) as KeyList
}
