/** Reads `build:` of a service. */

import { resolve } from '../../../../base/paths.js'
import type { BuildSettings } from '../../../../model/stacks/build-settings.js'
import { type Diagnostics, report } from '../diagnostics.js'
import { type Field, readFlag, readPairs, readText } from '../fields.js'
import { knownBuildKeys } from '../keys.js'
import { defined, fieldAt, mapOf, readLabels, readScalar } from '../readers.js'
import type { FileContext } from './file-context.js'

export function readBuild(field: Field, { variables, lines }: FileContext, diagnostics: Diagnostics): BuildSettings | undefined {
  const readKeys = mapOf(
    {
      context: readScalar,
      dockerfile: readScalar,
      dockerfile_inline: readText,
      args: (child) =>
        readPairs(child, (name) => variables.valueOf(name, { path: child.path, line: child.line }, diagnostics), diagnostics),
      labels: readLabels,
      target: readScalar,
      network: readScalar,
      no_cache: readFlag,
      pull: readFlag,
    },
    knownBuildKeys,
  )
  const declared: ReturnType<typeof readKeys> =
    field.source.kind === 'map' ? readKeys(field, diagnostics) : defined({ context: readText(field, diagnostics) })
  const { context = '.', dockerfile_inline: dockerfileInline, no_cache: noCache, ...rest } = declared
  if (/^(?:\w+:\/\/|git@)/.test(context))
    return report(field, 'only local directories are built; clone the repository', diagnostics)
  return {
    context: resolve(lines.dirOf(fieldAt(field, 'context').line), context),
    ...rest,
    ...defined({ dockerfileInline, noCache }),
  }
}
