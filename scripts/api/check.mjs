// Compares the build in dist/ with the record.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { entries, openProgram, root } from '../reference/program.mjs'
import { typeBreaks } from './compare-types.mjs'
import { namespaceOf } from './declarations.mjs'
import { intendedBreaksFile, recordFiles } from './record.mjs'
import { internals, surfaceBreaks, surfaceOf } from './surface.mjs'

/** One program holds both sets of declarations, so they share the types of Node. The parameters are those of `openProgram`. */
export function openWithRecord(texts = new Map(), earlier = undefined) {
  const record = [recordFiles.types, readFileSync(recordFiles.types, 'utf8')]
  return openProgram(new Map([record, ...texts]), earlier, { exactOptionalPropertyTypes: true })
}

/** One line for each breaking change that is not listed as intended, and for each listed one that does not exist. */
export async function checkBuild(program) {
  return unexpectedBreaks(await breaksOf(program), readFileSync(intendedBreaksFile, 'utf8'))
}

/** `list` is the text of intended-breaks.txt. */
export function unexpectedBreaks(breaks, list) {
  const intended = list.split(/\r?\n/).filter((line) => line !== '' && !line.startsWith('#'))
  const stale = intended.filter((line) => !breaks.includes(line))
  return [
    ...breaks.filter((line) => !intended.includes(line)),
    ...stale.map((line) => `scripts/api/intended-breaks.txt lists a change that this build does not have: ${line}`),
  ]
}

async function breaksOf(program) {
  const loaded = {}
  for (const [name, path] of Object.entries(internals))
    loaded[name] = (await import(pathToFileURL(join(root, 'dist', `${path}.js`))))[name]
  return [...surfaceBreaks(readFileSync(recordFiles.surface, 'utf8'), await surfaceOf(root, loaded)), ...checkTypes(program)]
}

/** A removed entry point is left to the comparison of the surface. */
export function checkTypes(program) {
  const checker = program.getTypeChecker()
  const moduleOf = (file) => checker.getSymbolAtLocation(program.getSourceFile(file))
  const { exports } = moduleOf(recordFiles.types)
  const modules = [...entries].map(([entry, file]) => ({ entry, was: exports.get(namespaceOf(entry)), now: moduleOf(file) }))
  return typeBreaks(
    checker,
    modules.filter(({ was }) => was !== undefined),
  )
}
