/** Tests how the documentation site reads a search, and builds its sidebar. Neither needs the site's generator. */
import t from 'tap'
import { miniSearch } from '../../site/search.js'
import { sidebarOf } from '../../site/sidebar.js'

const { options, searchOptions } = miniSearch

t.test("a query in ordinary words has the same terms as the manual's text", async (t) => {
  for (const [query, text] of [
    ['take a lock', 'Locks'],
    ['How do I use a mutex?', 'locking'],
    ['roll back a deploy', 'rollbacks of deployments'],
    ['backing up', 'Backups'],
    ['retried', 'retries'],
    ['stopped services', 'Stop a service'],
    ['scaling queues', 'scale the queue'],
    ['pubsub', 'Pub/sub'],
    ['processes', '&lt;process&gt;'],
    ['get', 'get()'],
  ] as const) {
    const terms = searchOptions.tokenize(query).map(options.processTerm)
    t.not(terms.length, 0)
    t.same(terms, options.tokenize(text).map(options.processTerm), query)
  }
})

t.test('different words keep different terms', async (t) => {
  const words = ['lock', 'log', 'ring', 'red', 'seed', 'see', 'string', 'tls', 'dns', 'state', 'status', 'add', 'ad']
  t.equal(new Set(words.map(options.processTerm)).size, words.length)
})

t.test('only the last word of a query matches as a prefix', async (t) => {
  t.same(['log', 'rot'].map(searchOptions.prefix), [false, true])
})

t.test('a heading that has only subheadings is in the sidebar, and one without pages is not', async (t) => {
  const index = '# Manual\n1. [Skip](s.md)\n## Start\n- [A](a.md)\n## Reference\n### For all\n- [B](b.md)\n## Empty\n'
  t.same(
    sidebarOf(index, (path) => `/${path}`),
    [
      { text: 'Start', collapsed: true, items: [{ text: 'A', link: '/a.md' }] },
      {
        text: 'Reference',
        collapsed: true,
        items: [{ text: 'For all', collapsed: true, items: [{ text: 'B', link: '/b.md' }] }],
      },
    ],
  )
})
