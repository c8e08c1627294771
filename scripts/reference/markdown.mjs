import { existsSync } from 'node:fs'
import { join, posix } from 'node:path'
import { root } from './program.mjs'

export const generatedNote = '<!-- Generated from the types by `npm run reference`. Edit the doc comments in lib/ instead. -->'

function anchorOf(heading) {
  return heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')
}

/** A link to an item of the catalogue. `from` is the path of a page below docs/reference. */
export function linkTo(item, text, from) {
  return `[\`${text}\`](${hrefOf(item, from)})`
}

export function hrefOf({ area, heading }, from) {
  const page = `api/${area.page}.md`
  return `${page === from ? '' : posix.relative(posix.dirname(from), page)}#${anchorOf(heading)}`
}

/** Turns the text of a comment into Markdown. Error codes and the paths of pages become links. */
export function prose(text, from) {
  const to = (path) => posix.relative(posix.dirname(`docs/reference/${from}`), path)
  const outsideCode = (part) =>
    part
      .replace(/[<*]/g, '\\$&')
      .replace(/\bERR_SKEIN_\w+/g, (code) => (from === 'errors.md' ? code : `[\`${code}\`](${to('docs/reference/errors.md')})`))
      .replace(/\bdocs\/[\w/-]+\.md/g, (path) => (existsSync(join(root, path)) ? `[${path}](${to(path)})` : path))
  return text
    .replace(/\{@link ([^}]+)\}/g, '`$1`')
    .split(/(`[^`]*`)/)
    .map((part, at) => (at % 2 === 0 ? outsideCode(part) : part))
    .join('')
}

export function table(head, rows) {
  const line = (cells) => `| ${cells.map((cell) => cell.replace(/\s+/g, ' ').replaceAll('|', '\\|')).join(' | ')} |`
  return [head, head.map(() => '---'), ...rows].map(line).join('\n')
}

/** Leaves out the parts that are empty. */
export function pageOf(parts) {
  return `${parts.flat(Infinity).filter(Boolean).join('\n\n')}\n`
}
