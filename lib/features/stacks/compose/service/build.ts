/** Reads `build:` of a service. */

import { resolve } from '../../../../base/paths.js'
import type { BuildSettings } from '../../../../model/stacks/build-settings.js'
import { type Findings, report } from '../diagnostics.js'
import { type Field, readFlag, readPairs, readText } from '../fields.js'
import { knownBuildKeys } from '../keys.js'
import { defined, fieldAt, mapOf, readLabels, readScalar } from '../readers.js'
import type { FileContext } from './file-context.js'

export function readBuild(field: Field, { variables, lines }: FileContext, findings: Findings): BuildSettings | undefined {
  const readKeys = mapOf(
    {
      context: readScalar,
      dockerfile: readScalar,
      dockerfile_inline: readText,
      args: (child) =>
        readPairs(child, (name) => variables.valueOf(name, { path: child.path, line: child.line }, findings), findings),
      labels: readLabels,
      target: readScalar,
      network: readScalar,
      no_cache: readFlag,
      pull: readFlag,
    },
    knownBuildKeys,
  )
  const declared: ReturnType<typeof readKeys> =
    field.source.kind === 'map' ? readKeys(field, findings) : defined({ context: readText(field, findings) })
  const { context = '.', dockerfile_inline: dockerfileInline, no_cache: noCache, ...rest } = declared
  if (/^(?:\w+:\/\/|git@)/.test(context)) return report(field, 'only local directories are built; clone the repository', findings)
  return {
    context: resolve(lines.dirOf(fieldAt(field, 'context').line), context),
    ...rest,
    ...defined({ dockerfileInline, noCache }),
  }
}
