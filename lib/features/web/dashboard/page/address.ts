/**
 * Hash routing for the dashboard, with URLs such as `#/services/shop/web`. They use names instead of ids, so that links still
 * work after a service is recreated.
 */
import { useMemo } from 'preact/hooks'
import { pageOf, replaceAddress, useHistoryEntry } from './place.js'

export type PageKind = 'services' | 'stacks' | 'nodes' | 'queues' | 'events' | 'terminal' | 'logs' | 'stack-logs'
type Query = Readonly<Record<string, string | number | undefined>>

/** The kind is empty for the overview, and the name for a section's list. */
export interface Address {
  readonly kind: string
  readonly name: string
  readonly query: string
}

export function hrefOf(kind: PageKind, name: string, query: Query = {}): string {
  return `#/${kind}${name && '/'}${name.split('/').map(encodeURIComponent).join('/')}${queryOf(query)}`
}

/** Leaves out empty values, and keeps times readable. */
export function queryOf(query: Query): string {
  const input = Object.entries(query).flatMap(([name, value]) => (value ? [[name, String(value)]] : []))
  return input.length === 0 ? '' : `?${String(new URLSearchParams(input)).replaceAll('%3A', ':')}`
}

export function useAddress(): Address {
  useHistoryEntry()
  const [, kind = '', name = '', query = ''] = /^#\/([^/?]*)\/?([^?]*)(.*)$/.exec(location.hash) ?? []
  // Unlike decodeURIComponent, this accepts a broken escape.
  return { kind, query, name: new URLSearchParams(`name=${name}`).get('name') ?? '' }
}

/** A list's filter, which lives in the address so that it survives a reload and the Back button. */
export function useQuery<Fields extends object>(query: string): [Fields, (changes: Fields) => void] {
  const fields = useMemo(() => Object.fromEntries(new URLSearchParams(query)), [query])
  const change = (changes: Fields): void => {
    // A list may have several addresses. A change to another would render it anew, and take the focus from the filter.
    replaceAddress(`${pageOf(location.hash)}${queryOf({ ...fields, ...changes })}`)
  }
  return [fields as Fields, change]
}
