import { readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { pageOf } from '../pages.mjs'
import { miniSearch } from '../search.ts'
import { sidebarOf } from '../sidebar.ts'

const index = readFileSync(new URL('../../docs/README.md', import.meta.url), 'utf8')

/** Makes pages render as they do on GitHub: Mermaid blocks are diagrams, and `{{ }}` in code is not a Vue template. */
function likeGitHub({ renderer: { rules }, utils }) {
  const { fence } = rules
  rules.fence = (tokens, at, ...rest) =>
    tokens[at].info === 'mermaid' ? `<Diagram source="${utils.escapeHtml(tokens[at].content)}" />` : fence(tokens, at, ...rest)
  rules.code_inline = (tokens, at) => `<code v-pre>${utils.escapeHtml(tokens[at].content)}</code>`
}

const localLab = 'http://127.0.0.1:7238/'

/** The manual links to the address of `skein lab`. The site serves the lab itself, as a page outside its router. */
function linkToOwnLab({ renderer: { rules }, utils }) {
  const { link_open: linkOpen } = rules
  rules.link_open = (tokens, at, options, env, self) => {
    const href = tokens[at].attrGet('href')
    if (!href.startsWith(localLab)) return linkOpen(tokens, at, options, env, self)
    const lab = posix.relative(posix.dirname(env.relativePath), 'raft-lab.html')
    return `<a href="${utils.escapeHtml(lab + href.slice(localLab.length))}" target="_self">`
  }
}

/** A table with a longer cell does not fit a phone. */
const shortCellChars = 40

/** Marks the tables of sentences, and names the column in each cell, for the phone's layout in theme/style.css. */
function markProseTables({ core, renderer: { rules } }) {
  const textOf = ({ children }) => children.map(({ content }) => content).join('')
  core.ruler.push('prose_tables', ({ tokens }) => {
    let table
    let heads = []
    let column = 0
    for (const [at, token] of tokens.entries()) {
      if (token.type === 'table_open') [table, heads] = [token, []]
      if (token.type === 'tr_open') column = 0
      if (token.type === 'th_open') heads.push(textOf(tokens[at + 1]))
      if (token.type !== 'td_open') continue
      const head = heads[column++]
      if (head) token.attrSet('data-column', head)
      if (textOf(tokens[at + 1]).length > shortCellChars) table.attrSet('class', 'prose')
    }
  })
  rules.table_open = (tokens, at, _options, _env, self) => `<table tabindex="0"${self.renderAttrs(tokens[at])}>\n`
}

/** GitHub's rule, so that one link works in both places. */
function slugify(heading) {
  return heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')
}

// biome-ignore lint/style/noDefaultExport: VitePress requires it
export default {
  title: 'skein',
  description: 'Docker Swarm as a library for Node.js',
  srcDir: 'generated',
  outDir: 'dist',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    languageAlias: { mjs: 'js' },
    attrs: { disable: true },
    anchor: { slugify },
    config: (md) => md.use(likeGitHub).use(linkToOwnLab).use(markProseTables),
  },
  vite: { build: { chunkSizeWarningLimit: 4_000 } },
  themeConfig: {
    nav: [
      { text: 'Manual', link: '/docs/' },
      { text: 'API', link: '/docs/reference/api' },
      { text: 'Changelog', link: '/CHANGELOG' },
      { text: 'Raft lab', link: '/raft-lab.html', target: '_self' },
    ],
    sidebar: sidebarOf(index, (path) => `/${pageOf(posix.join('docs', path))}`),
    outline: [2, 3],
    search: { provider: 'local', options: { miniSearch } },
  },
}
