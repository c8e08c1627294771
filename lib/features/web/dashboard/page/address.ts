/**
 * Hash routing for the dashboard, with URLs such as `#/services/shop/web`. They use names instead of ids, so that links still
 * work after a service is recreated.
 */
import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks'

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
  const [hash, setHash] = useState(location.hash)
  useEffect(() => {
    const update = (): void => setHash(location.hash)
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [])
  const [, kind = '', name = '', query = ''] = /^#\/([^/?]*)\/?([^?]*)(.*)$/.exec(hash) ?? []
  useScrollPosition(`${kind}/${name}`)
  // Unlike decodeURIComponent, this accepts a broken escape.
  return { kind, query, name: new URLSearchParams(`name=${name}`).get('name') ?? '' }
}

/**
 * A link opens a page at its top, and Back returns to where the link was. The browser cannot restore that position by itself,
 * because it tries before the page is rendered.
 */
function useScrollPosition(page: string): void {
  useLayoutEffect(() => {
    scrollTo(0, history.state?.scrollY ?? 0)
    const remember = ({ target }: MouseEvent): void => {
      if ((target as Element).closest('a')) history.replaceState({ scrollY }, '')
    }
    addEventListener('click', remember)
    return () => removeEventListener('click', remember)
  }, [page])
}

/** A list's filter, which lives in the address so that it survives a reload and the Back button. */
export function useQuery<Fields extends object>(query: string): [Fields, (changes: Fields) => void] {
  const fields = useMemo(() => Object.fromEntries(new URLSearchParams(query)), [query])
  const change = (changes: Fields): void => {
    // A list may have several addresses. A change to another would render it anew, and take the focus from the filter.
    location.replace(`${location.hash.replace(/^#?\/?([^?]*).*/, '#/$1')}${queryOf({ ...fields, ...changes })}`)
  }
  return [fields as Fields, change]
}
