/**
 * Parses a Dockerfile just enough to find its base images, their registries, its build arguments, and whether it needs BuildKit.
 * Syntax errors are left for the Docker engine to report.
 * @see Docker's "Dockerfile reference"
 */
import { readImage } from './image.js'

export interface DockerfileInfo {
  /** The image in `# syntax=`, which reads the file in place of BuildKit's own parser. */
  readonly frontend: string | undefined
  /** The images after `FROM` and `from=` that the target needs. */
  readonly bases: readonly BaseImage[]
  /** The registries of all images that the file names. */
  readonly registries: readonly string[]
  /** The first construct that only BuildKit understands, such as `the heredoc in line 3`. */
  readonly buildKitSyntax: string | undefined
  readonly hasHeredoc: boolean
  /** The names after `ARG` that have no default. */
  readonly openArgs: readonly string[]
}

export interface BaseImage {
  readonly image: string
  /** The value of `FROM --platform`, as it is written. */
  readonly platform?: string
}

interface Stage {
  readonly name: string | undefined
  readonly images: BaseImage[]
  /** The earlier stages that this one builds on or copies from. */
  readonly needs: Stage[]
}

export interface DockerfileInstruction {
  readonly line: number
  /** In upper case. For `ONBUILD`, the instruction that follows. */
  readonly name: string
  readonly flags: readonly string[]
  readonly words: readonly string[]
  /** The text after the flags, as it is written. */
  readonly rest: string
  /** The instruction follows `ONBUILD`. */
  readonly isTrigger: boolean
  readonly hasHeredoc: boolean
}

/** The classic builder refuses other flags of these instructions, or ignores them. */
const classicFlags: Readonly<Record<string, readonly string[]>> = { RUN: [], COPY: ['from', 'chown'], ADD: ['chown'] }
const directiveForm = /^\s*#\s*(syntax|escape|check)\s*=\s*(\S.*)$/i

export function readDockerfile(text: string, args: Readonly<Record<string, string>> = {}, target?: string): DockerfileInfo {
  const { instructions, frontend } = readInstructions(text)
  const stages = stagesOf(instructions, args)
  const named = [...stages.flatMap(({ images }) => images.map(({ image }) => image)), frontend ?? '']
  const needed = new Set(target ? stages.filter(({ name }) => name === target.toLowerCase()) : stages.slice(-1))
  // The loop also visits the stages that it adds.
  for (const { needs } of needed) for (const stage of needs) needed.add(stage)
  return {
    frontend,
    bases: stages.flatMap((stage) => (needed.has(stage) ? stage.images : [])),
    registries: [...new Set(named.flatMap((image) => readImage(image)?.registry ?? []))],
    buildKitSyntax: instructions.map(buildKitSyntaxOf).find(Boolean),
    hasHeredoc: instructions.some(({ hasHeredoc }) => hasHeredoc),
    openArgs: instructions.flatMap(({ name, words }) => (name === 'ARG' ? words.filter((word) => !word.includes('=')) : [])),
  }
}

export function readInstructions(text: string) {
  const lines = linesOf(text)
  const directives = directivesOf(lines)
  const continuation = directives.get('escape') === '`' ? '`' : '\\'
  return {
    instructions: instructionsOf(lines, continuation),
    escape: continuation,
    frontend: directives.get('syntax')?.split(/\s/)[0],
  }
}

export function expandArgs(word: string, values: ReadonlyMap<string, string>): string {
  return word
    .replace(/["']/g, '')
    .replace(/\$\{?(\w+)(?::?-([^}]*))?\}?/g, (_match, name: string, fallback?: string) => values.get(name) || fallback || '')
}

/** Removes `# syntax=`. The other directives stay at the top, and the instructions keep their line numbers. */
export function withoutFrontend(text: string): string {
  const lines = linesOf(text)
  const top = lines.splice(0, directivesOf(lines).size)
  const remaining = top.filter((line) => directiveForm.exec(line)?.[1]?.toLowerCase() !== 'syntax')
  return [...remaining, ...(remaining.length < top.length ? ['#'] : []), ...lines].join('\n')
}

function linesOf(text: string): string[] {
  return text.replace(/^\uFEFF/, '').split(/\r?\n/)
}

function directivesOf(lines: readonly string[]): ReadonlyMap<string, string> {
  const directives = new Map<string, string>()
  for (const line of lines) {
    const [, name, value = ''] = directiveForm.exec(line) ?? []
    if (name === undefined) break
    directives.set(name.toLowerCase(), value.trim())
  }
  return directives
}

function instructionsOf(lines: readonly string[], continuation: string): readonly DockerfileInstruction[] {
  const instructions: DockerfileInstruction[] = []
  for (let at = 0; at < lines.length;) {
    const line = at + 1
    let text = ''
    while (at < lines.length) {
      const part = (lines[at++] as string).trimEnd()
      const isBlank = part === '' || part.trimStart().startsWith('#')
      if (isBlank && text === '') break
      if (isBlank) continue
      text += part.endsWith(continuation) ? part.slice(0, -1) : part
      if (!part.endsWith(continuation)) break
    }
    const matches = [...text.matchAll(/(?:\\.|"(?:\\.|[^"\\])*"|'[^']*'|\S)+/g)]
    const all = matches.map(([word]) => word)
    const isTrigger = all[0]?.toUpperCase() === 'ONBUILD'
    if (isTrigger) all.shift()
    const name = all.shift()?.toUpperCase()
    if (name === undefined) continue
    const firstWord = all.findIndex((word) => !word.startsWith('--'))
    const flags = all.splice(0, firstWord === -1 ? all.length : firstWord)
    const before = at
    // `<<` without a closing line is not a heredoc but shell syntax, such as a bit shift.
    for (const end of Object.hasOwn(classicFlags, name) ? heredocEnds(all) : [])
      at = lines.findIndex((each, index) => index >= at && each.replace(/^\t+/, '') === end) + 1 || at
    const rest = text.slice(matches[matches.length - all.length]?.index ?? text.length)
    instructions.push({ line, name, flags, words: all, rest, isTrigger, hasHeredoc: at > before })
  }
  return instructions
}

function heredocEnds(words: readonly string[]): readonly string[] {
  return words.flatMap((word, at) => {
    const end = /^\d*<<-?([^<]*)$/.exec(word)?.[1]
    return (end === '' ? words[at + 1] : end)?.replace(/["'\\]/g, '') || []
  })
}

function buildKitSyntaxOf({ line, name, flags, hasHeredoc }: DockerfileInstruction): string | undefined {
  if (hasHeredoc) return `the heredoc in line ${line}`
  const known = Object.hasOwn(classicFlags, name) ? classicFlags[name] : undefined
  const flag = known && flags.map((each) => each.slice(2).replace(/=.*/s, '')).find((each) => each && !known.includes(each))
  return flag && `${name} --${flag} in line ${line}`
}

function stagesOf(instructions: readonly DockerfileInstruction[], args: Readonly<Record<string, string>>): readonly Stage[] {
  const values = new Map(Object.entries(args))
  const expand = (word: string): string => expandArgs(word, values)
  const stages: Stage[] = []
  for (const { name, flags, words } of instructions) {
    for (const word of name === 'ARG' ? words : []) {
      const [, key, value = ''] = /^(\w+)=(.*)/.exec(word) ?? []
      if (key !== undefined && !values.has(key)) values.set(key, expand(value))
    }
    if (name === 'FROM') stages.push({ name: words[2]?.toLowerCase(), images: [], needs: [] })
    const stage = stages.at(-1)
    const platform = flags.find((flag) => flag.startsWith('--platform='))?.slice('--platform='.length)
    const sources = name === 'FROM' ? words.slice(0, 1) : flags.flatMap((flag) => /[-=,]from=([^,]+)/.exec(flag)?.[1] ?? [])
    for (const source of sources.map(expand)) {
      // In `FROM node AS node`, the first `node` is an image.
      const earlier = stages.find((each, at) => each !== stage && [each.name, String(at)].includes(source.toLowerCase()))
      if (earlier !== undefined) stage?.needs.push(earlier)
      else if (source !== 'scratch' && readImage(source) !== undefined)
        stage?.images.push({ image: source, ...(platform && { platform }) })
    }
  }
  return stages
}
