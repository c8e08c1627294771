// Collects the site's pages: README.md, and every file of the repository that can be reached from it by links.
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { posix } from 'node:path'

const { dirname, extname, join, relative } = posix
const codeOrLink = /^ *```[\s\S]*?^ *```|\]\((?![a-z]+:|#)([^)#\s]+)/gm
const isImage = (path) => /\.(png|svg|webp)$/.test(path)

/** The path of a file's page. The generator skips hidden files, and serves index.md for a folder. */
export function pageOf(path) {
  if (isImage(path)) return path
  const visible = path.replace(/(^|\/)\./g, '$1_')
  return path.endsWith('.md') ? visible.replace(/README\.md$/, 'index.md') : `${visible}.md`
}

/** @throws if a link leads to a missing file */
export function collectPages(root, target) {
  const found = new Set(['README.md'])
  for (const path of found) {
    const follow = (match, link) => {
      if (link === undefined) return match
      const linked = join(dirname(path), link)
      if (!existsSync(join(root, linked))) throw new Error(`${path}: broken link to ${link}`)
      const file = statSync(join(root, linked)).isDirectory() ? join(linked, 'README.md') : linked
      found.add(file)
      return `](./${relative(dirname(pageOf(path)), pageOf(file))}`
    }
    const page = join(target, pageOf(path))
    mkdirSync(dirname(page), { recursive: true })
    if (isImage(path)) copyFileSync(join(root, path), page)
    else if (path.endsWith('.md')) writeFileSync(page, markdownOf(root, path).replace(codeOrLink, follow))
    else writeFileSync(page, sourcePage(path, readFileSync(join(root, path), 'utf8')))
  }
}

/** A folder without a README gets a list of its files. */
function markdownOf(root, path) {
  if (existsSync(join(root, path))) return readFileSync(join(root, path), 'utf8')
  const names = readdirSync(join(root, dirname(path))).filter((name) => !/^(\.|node_modules$)/.test(name))
  return unsearched(dirname(path), names.map((name) => `- [${name}](${name})`).join('\n'))
}

function sourcePage(path, text) {
  const fence = '`'.repeat(5)
  const language = /^\.(m?js|ts|json|ya?ml|sh|html)$/.exec(extname(path))?.[1] ?? 'text'
  return unsearched(path, `${fence}${language}\n${text.trimEnd()}\n${fence}`)
}

function unsearched(title, body) {
  return `---\nsearch: false\n---\n\n# ${title}\n\n${body}\n`
}
