// The page for a wrong address. Pages get renamed, so it offers a search for the words of the address.
import { withBase } from 'vitepress'
import { h } from 'vue'

function search() {
  const name = location.pathname.match(/([^/]+?)(\.\w+)?\/?$/)?.[1] ?? ''
  // VitePress's search box opens with the query that it finds here.
  sessionStorage.setItem('vitepress:local-search-filter', name.replace(/%..|[-_]/g, ' '))
  document.querySelector('#local-search button').click()
}

export const notFound = () =>
  h('main', { class: 'vp-doc not-found' }, [
    h('h1', 'Page not found'),
    h('p', 'The manual has no page at this address. It may have moved.'),
    h('button', { type: 'button', onClick: search }, 'Search the manual'),
    h('p', h('a', { href: withBase('/docs/') }, 'See all pages')),
  ])
