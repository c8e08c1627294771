/** Lists and reads the project's Markdown files, for the tests that check the documentation. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const root = fileURLToPath(new URL('../../..', import.meta.url))

/** Paths from the root. A new page at the root, in docs/ or in contributing/ is checked without being listed anywhere. */
export const documents = [
  ...readdirSync(root),
  ...['docs', 'contributing'].flatMap((dir) =>
    readdirSync(join(root, dir), { recursive: true, encoding: 'utf8' }).map((name) => `${dir}/${name}`),
  ),
  'lib/raft/README.md',
  'test/README.md',
  'bench/RESULTS.md',
].filter((path) => path.endsWith('.md'))

/** The manual without the pages that `npm run reference` writes. */
export function handWrittenPages(): string[] {
  return documents.filter((path) => path.startsWith('docs/') && !/^# .*\n\n<!-- Generated /.test(read(path)))
}

export function read(path: string): string {
  return readFileSync(join(root, path), 'utf8')
}

export function page(name: string): string {
  return read(`docs/${name}.md`)
}

/** Code blocks of a page, by language. */
export function blocks(page: string, language: string): string[] {
  return [...page.matchAll(new RegExp(`^\`\`\`${language}\\n([\\s\\S]*?)^\`\`\`$`, 'gm'))].map(([, code]) => code as string)
}
