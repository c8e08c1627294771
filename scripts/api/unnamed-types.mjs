// Finds the types that the API refers to, but that no entry point exports.
import { relative } from 'node:path'
import { catalogue } from '../reference/catalogue.mjs'
import { root } from '../reference/program.mjs'

/** Bases and helpers of exported types. Users name the exported type instead, but may need the types of their members. */
const helpers = [
  'AuditFacts',
  'EventFacts',
  'InNamespace',
  'ServiceRollouts',
  'Declarations',
  'Inherited',
  'ByPeer',
  'RequiredDefined',
]

/** Internals that show through the API. Users write neither these nor their parts. The model's `Node` is not the exported one. */
const internals = ['EngineStore', 'Access', 'Node']

/** One line for each type that needs an export. */
export function unnamedTypes(program) {
  // A driver names `EngineStore` only to pass on the store of another driver.
  const exported = [...catalogue(program).values()].filter(({ name, exports }) => exports.length > 0 && name !== 'EngineStore')
  const reached = new Set(exported)
  for (const { uses } of reached) for (const used of uses) if (!internals.includes(used.name)) reached.add(used)
  return [...reached]
    .filter(({ name, kind, exports }) => exports.length === 0 && kind !== 'const' && !helpers.includes(name))
    .map(({ name, declarations }) => `${name} of ${relative(root, declarations[0].getSourceFile().fileName)}`)
}
