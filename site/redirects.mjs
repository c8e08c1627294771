// Keeps the addresses of moved pages and sections working. Released versions of skein print some of them.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { posix } from 'node:path'

const { dirname, join, relative } = posix

/** Pairs of a former address and today's, as paths from the repository's root. Either may name a section. */
export const moves = readFileSync(new URL('moves.tsv', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => line.split('\t'))

const htmlOf = (address) => address.replace(/README\.md/, 'index.md').replace(/\.md(?=#|$)/, '.html')

/** The relative links to where the sections of a page have gone, by their hash. The empty hash stands for the whole page. */
function targetsOf(page) {
  const own = moves.filter(([former]) => former.split('#')[0] === page)
  return Object.fromEntries(own.map(([former, now]) => [former.slice(page.length), htmlOf(relative(dirname(page), now))]))
}

/** A script for the head of a page that has lost sections, or undefined if it has lost none. */
export function sectionRedirect(page) {
  const targets = targetsOf(page)
  if (Object.keys(targets).length === 0) return undefined
  return `{ const to = ${JSON.stringify(targets)}[location.hash]; if (to) location.replace(to) }`
}

/** Writes a page at the address of each page that is gone. A section that is not listed has kept its heading. */
export function writeRedirects(root, publicDir) {
  for (const [former] of moves.filter(([address]) => !address.includes('#'))) {
    if (existsSync(join(root, former))) throw new Error(`site/moves.tsv: the redirect of ${former} would hide that page`)
    const targets = targetsOf(former)
    const [page] = targets[''].split('#')
    const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>This page has moved</title>
<link rel="icon" href="data:,">
<script>location.replace(${JSON.stringify(targets)}[location.hash] ?? '${page}' + location.hash)</script>
<p>This page has <a href="${targets['']}">moved</a>.</p>
</html>
`
    const path = join(publicDir, htmlOf(former))
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, html)
  }
}
