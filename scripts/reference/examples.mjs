// Type-checks each `@example` as a module of its own.
import { join } from 'node:path'
import ts from 'typescript'
import { commentOf, nodesIn, openProgram, root } from './program.mjs'

/** What an example may use without declaring it. The index of the reference says so to the reader. */
const globals = `declare const peer: import('skein').Peer
declare const cluster: import('skein').Cluster
declare const signal: AbortSignal`

export function codeOf(tag) {
  return tag.text.replace(/^```\w*\n|\n```$/g, '')
}

export function exampleProblems(program, items) {
  const examples = [...items.values()].flatMap(({ name, declarations }) =>
    declarations.flatMap(nodesIn).flatMap((node) =>
      commentOf(node)
        .tags.filter((tag) => tag.name === 'example')
        .map((tag) => ({ code: codeOf(tag), of: declarations.includes(node) ? name : `${name}.${node.name?.getText()}` })),
    ),
  )
  const fileOf = (at) => join(root, 'dist', `example-${at}.mts`)
  const texts = new Map([[join(root, 'dist', 'globals.d.ts'), globals], ...examples.map(({ code }, at) => [fileOf(at), code])])
  const checked = openProgram(texts, program)
  return examples.flatMap(({ of }, at) => {
    const file = checked.getSourceFile(fileOf(at))
    return [...checked.getSyntacticDiagnostics(file), ...checked.getSemanticDiagnostics(file)].map(
      ({ messageText }) => `the example of ${of}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`,
    )
  })
}
