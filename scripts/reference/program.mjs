// The compiler's view of the published entries. Declarations are quicker to read than sources, and lack what is `@internal`.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'

export const root = fileURLToPath(new URL('../..', import.meta.url))
const built = join(root, 'dist', 'lib')

/** The declaration file of each entry, by the name under which it is imported. */
export const entries = new Map(
  Object.entries(JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).exports)
    .filter(([, target]) => target.types !== undefined)
    .map(([path, target]) => [`skein${path.slice(1)}`, join(built, target.require.types.replace('./dist/npm/types/', ''))]),
)

export const options = {
  target: ts.ScriptTarget.ES2023,
  module: ts.ModuleKind.NodeNext,
  lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
  types: ['node'],
  typeRoots: [join(root, 'node_modules', '@types')],
  paths: Object.fromEntries([...entries].map(([name, file]) => [name, [file]])),
  strict: true,
  skipLibCheck: true,
  noEmit: true,
}

/** Only skein's own doc comments are read, and parsing those of Node and other packages is slow. */
const withoutComments = { jsDocParsingMode: ts.JSDocParsingMode.ParseNone }

/** @param texts More files by their path, which are not on the disk. @param earlier A program whose parsed files are used again. */
export function openProgram(texts = new Map(), earlier = undefined, moreOptions = {}) {
  const host = ts.createCompilerHost(options, true)
  const { getSourceFile } = host
  host.getSourceFile = (file, settings) =>
    texts.has(file)
      ? ts.createSourceFile(file, texts.get(file), settings, true)
      : (earlier?.getSourceFile(file) ??
        getSourceFile(file, join(file).startsWith(built) ? settings : { ...settings, ...withoutComments }))
  return ts.createProgram([...entries.values(), ...texts.keys()], { ...options, ...moreOptions }, host)
}

export function isOurs(node) {
  return join(node.getSourceFile().fileName).startsWith(built)
}

/** The node and all that it contains, in the order of the text. */
export function nodesIn(node) {
  const nodes = [node]
  ts.forEachChild(node, (child) => void nodes.push(...nodesIn(child)))
  return nodes
}

/** The doc comment of a declaration: its text, and its tags as `{ name, text }`. */
export function commentOf(node) {
  const holder = ts.isVariableDeclaration(node) ? node.parent.parent : node
  const body = (holder.jsDoc?.at(-1)?.getText() ?? '').replace(/^\/\*\*|\*\/$/g, '').replace(/^[ \t]*\* ?/gm, '')
  const [text, ...rest] = body.split(/(?:^|\s)@(example|throws|param|returns|see|advanced|labels|module)\b/)
  const tags = rest.flatMap((name, at) => (at % 2 === 0 ? [{ name, text: rest[at + 1].trim() }] : []))
  // The comment at the head of a file is not about the declaration that happens to follow it.
  const isHeader = holder.pos === 0 && /\*\/\s*\n\s*\n\s*$/.test(holder.getSourceFile().text.slice(0, holder.getStart()))
  return isHeader ? { text: '', tags: [] } : { text: text.trim(), tags }
}
