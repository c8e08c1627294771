/**
 * Hash routing for the dashboard, with URLs such as `#/services/shop/web`. They use names instead of ids, so that links still
 * work after a service is recreated.
 */
import { useEffect, useState } from 'preact/hooks'

export type PageKind = 'services' | 'stacks' | 'nodes' | 'queues' | 'terminal' | 'logs' | 'stack-logs'
type Query = Readonly<Record<string, string | number | undefined>>

export function hrefOf(kind: PageKind, name: string, query: Query = {}): string {
  return `#/${kind}/${name.split('/').map(encodeURIComponent).join('/')}${queryOf(query)}`
}

/** Leaves out empty values, and keeps times readable. */
export function queryOf(query: Query): string {
  const input = Object.entries(query).flatMap(([name, value]) => (value ? [[name, String(value)]] : []))
  return input.length === 0 ? '' : `?${String(new URLSearchParams(input)).replaceAll('%3A', ':')}`
}

/** The kind is empty for the overview. */
export function useAddress(): { readonly kind: string; readonly name: string; readonly query: string } {
  const [hash, setHash] = useState(location.hash)
  useEffect(() => {
    const update = (): void => setHash(location.hash)
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [])
  const [, kind = '', name = '', query = ''] = /^#\/([^/]+)\/?([^?]*)(.*)$/.exec(hash) ?? []
  // Unlike decodeURIComponent, this accepts a broken escape.
  return { kind, query, name: new URLSearchParams(`name=${name}`).get('name') ?? '' }
}
