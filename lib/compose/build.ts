/** Reads `build:` of a service. */
import { resolve } from 'node:path'
import { type Field, readFlag, readPairs, readText } from './fields.js'
import type { FileContext } from './file-context.js'
import { knownBuildKeys } from './keys.js'
import { type Findings, report } from './notes.js'
import { defined, fieldAt, mapOf, readLabels, readScalar } from './readers.js'

export interface BuildSettings {
  /** An absolute directory. */
  readonly context: string
  readonly dockerfile?: string
  readonly dockerfileInline?: string
  readonly args?: Readonly<Record<string, string>>
  readonly labels?: Readonly<Record<string, string>>
  readonly target?: string
  readonly network?: string
  readonly noCache?: boolean
  readonly pull?: boolean
}

/** An image that a deploy builds before it writes the service. */
export interface StackBuild extends BuildSettings {
  /** The service's name in the cluster. */
  readonly service: string
  /** The file names an image, which nodes can pull if it is not built. */
  readonly hasImage: boolean
}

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
  const given: ReturnType<typeof readKeys> =
    field.source.kind === 'map' ? readKeys(field, findings) : defined({ context: readText(field, findings) })
  const { context = '.', dockerfile_inline: dockerfileInline, no_cache: noCache, ...rest } = given
  if (/^(?:\w+:\/\/|git@)/.test(context)) return report(field, 'only local directories are built; clone the repository', findings)
  return {
    context: resolve(lines.dirOf(fieldAt(field, 'context').line), context),
    ...rest,
    ...defined({ dockerfileInline, noCache }),
  }
}
