/**
 * Rewrites the Dockerfile of an isolated namespace so that the build can use only that namespace's images on the shared engine.
 * Each instruction is re-emitted on one line, so that the engine's parser cannot find a `FROM` or a `--from` that this parser
 * missed. Pure.
 */
import { type BaseImage, type DockerfileInstruction, expandArgs, readInstructions } from '../../../../model/data/dockerfile.js'
import { readImage } from '../../../../model/data/image.js'
import type { BuildSettings } from '../../../../model/data/image-build.js'
import { type Scoped, scopedImage } from '../../../../model/tenants/scope.js'
import { platformOf } from './choose-builder.js'

export interface ConfinedDockerfile {
  /** Ends with the target's stage. */
  readonly text: string
  /** The images that the namespace must have, each with a plain platform. */
  readonly bases: readonly BaseImage[]
}

/** These flags only make a build faster, so they are dropped. */
const dispensableFlag = /^--(?:link(?:=true|=false)?$|mount=(?:.*,)?type=cache(?:,|$))/
const knownFlags: Readonly<Record<string, RegExp>> = {
  FROM: /^--platform=/,
  COPY: /^--(?:from|chown)=/,
  ADD: /^--chown=/,
  HEALTHCHECK: /^--/,
}
/** Printable ASCII without quotes and escapes. The engine treats some other characters as spaces. */
const plainFlag = /^[!#-&(-[\]-_a-~]+$/
const plainStart = /^[!-,.-~]/

/** @throws {Error} with the line number, if the file uses something that a namespace's build does not allow */
export function confineDockerfile(dockerfile: string, settings: BuildSettings, owner: Scoped): ConfinedDockerfile {
  const { instructions, escape: continuation } = readInstructions(dockerfile)
  const values = new Map(Object.entries(settings.args ?? {}))
  const lines = continuation === '`' ? ['# escape=`'] : []
  const stages: (string | undefined)[] = []
  const bases: BaseImage[] = []
  const sourceOf = (input: string, line: number, platform = settings.platform): string => {
    const image = expandArgs(input, values)
    const stage = stages.findIndex((name, at) => [name, String(at)].includes(image.toLowerCase()))
    if (stage >= 0) return `skein-stage-${stage}`
    if (image === 'scratch') return image
    if (readImage(image) === undefined)
      throw new Error(`line ${line}: ${JSON.stringify(image)} is neither a build stage nor an image`)
    bases.push({ image, ...(platform && { platform }) })
    return scopedImage(owner, image)
  }
  const target = settings.target?.toLowerCase() || undefined
  for (const instruction of instructions) {
    const { line, name, words, rest, isTrigger } = instruction
    if (name === 'FROM' && target !== undefined && stages.at(-1) === target) break
    const flags = flagsOf(instruction)
    while (lines.length < line - 1) lines.push('')
    if (name === 'FROM') {
      const input = flags[0]?.slice('--platform='.length)
      const platform = platformOf({ image: '', ...(input && { platform: input }) }, settings)
      if (!/^[-\w/.]*$/.test(platform ?? '')) throw new Error(`line ${line}: the platform must have the form linux/amd64`)
      const source = sourceOf(words[0] ?? '', line, platform)
      lines.push(`FROM ${input && platform ? `--platform=${platform} ` : ''}${source} AS skein-stage-${stages.length}`)
      // No step after this one can come from the cache of another namespace.
      lines.push(`ARG SKEIN_NAMESPACE_ID=${owner.namespaceId}`)
      stages.push(words[2]?.toLowerCase())
      continue
    }
    for (const word of name === 'ARG' && stages.length === 0 ? words : []) {
      const [, key, value = ''] = /^(\w+)=(.*)/.exec(word) ?? []
      if (key !== undefined && !values.has(key)) values.set(key, expandArgs(value, values))
    }
    const confined = flags.map((flag) => (flag.startsWith('--from=') ? `--from=${sourceOf(flag.slice(7), line)}` : flag))
    lines.push([...(isTrigger ? ['ONBUILD'] : []), name, ...confined, rest].join(' '))
  }
  if (target !== undefined && stages.at(-1) !== target) throw new Error(`the Dockerfile has no stage ${settings.target}`)
  return { text: `${lines.join('\n')}\n`, bases }
}

function flagsOf({ line, name, flags, rest, hasHeredoc, isTrigger }: DockerfileInstruction): readonly string[] {
  const retained = flags.filter((flag) => !dispensableFlag.test(flag)).map((flag) => flag.replace(/="([^"]*)"$/, '=$1'))
  const unknown = retained.find((flag) => !plainFlag.test(flag) || !knownFlags[name]?.test(flag))
  const isOdd = !/^[A-Z]+$/.test(name) || (isTrigger && (name === 'FROM' || name === 'ONBUILD'))
  if (isOdd || (['COPY', 'ADD', 'RUN'].includes(name) && !plainStart.test(rest)))
    throw new Error(`line ${line}: the instruction cannot be read; begin its arguments with a plain character, such as ./`)
  if (name === 'ADD' && mayDownload(rest))
    throw new Error(
      `line ${line}: ADD with a URL or a variable would bypass namespace isolation; use RUN with curl or wget, or COPY`,
    )
  if (!hasHeredoc && unknown === undefined) return retained
  const what = hasHeredoc ? 'a heredoc' : `${name} ${unknown?.replace(/=.*/s, '')}`
  throw new Error(
    `line ${line}: ${what} needs BuildKit, which does not support namespace isolation; rewrite the line, or build elsewhere and push the image`,
  )
}

/**
 * True if an `ADD` may have a URL as a source. The engine would fetch it from the node's own network. Only the last word is
 * certainly not a source.
 */
function mayDownload(rest: string): boolean {
  return /[$:\\`]/.test(rest.startsWith('[') ? rest : rest.replace(/ [!-~]+$/, ''))
}

/** Whether an `ONBUILD` instruction of a base image names no other image, and downloads nothing. */
export function isPlainTrigger(trigger: string): boolean {
  if (/^ADD/i.test(trigger) && mayDownload(trigger.replace(/^ADD +(?:--chown=\S+ +)?/i, ''))) return false
  return /^(?!FROM|ONBUILD)[A-Z]+ +(?:--chown=[-\w:]+ +)?[!-,.-[\]-~][^\n]*$/i.test(trigger)
}
