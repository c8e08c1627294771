/** The addresses of the pages, such as `#/services/shop/web`. They hold names, so they outlast a service that is created again. */
import { useEffect, useState } from 'preact/hooks'

export type Kind = 'services' | 'stacks' | 'nodes' | 'terminal'

export function hrefOf(kind: Kind, name: string): string {
  return `#/${kind}/${name.split('/').map(encodeURIComponent).join('/')}`
}

/** The kind is empty for the overview. */
export function useAddress(): { readonly kind: string; readonly name: string } {
  const [hash, setHash] = useState(location.hash)
  useEffect(() => {
    const update = (): void => setHash(location.hash)
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [])
  const [, kind = '', name = ''] = /^#\/([^/]+)\/?(.*)$/.exec(hash) ?? []
  // Unlike decodeURIComponent, this accepts a broken escape.
  return { kind, name: new URLSearchParams(`name=${name}`).get('name') ?? '' }
}
