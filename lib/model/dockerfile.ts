/** Reads from a Dockerfile what decides how it is built. The engine reports syntax errors. Pure. @see Docker's "Dockerfile reference" */
import { readImage } from './image.js'

export interface DockerfileFacts {
  /** The image in `# syntax=`, which reads the file in place of BuildKit's own parser. */
  readonly frontend: string | undefined
  /** The images after `FROM` and `from=`, except those of stages with a fixed platform. */
  readonly bases: readonly string[]
  /** The registries of all images that the file names. */
  readonly registries: readonly string[]
  /** The first construct that only BuildKit understands, such as `the heredoc in line 3`. */
  readonly buildKitSyntax: string | undefined
  readonly hasHeredoc: boolean
  /** The names after `ARG` that have no default. */
  readonly openArgs: readonly string[]
}

interface Instruction {
  readonly line: number
  /** In upper case. For `ONBUILD`, the instruction that follows. */
  readonly name: string
  readonly flags: readonly string[]
  readonly words: readonly string[]
  readonly hasHeredoc: boolean
}

/** The classic builder refuses other flags of these instructions, or ignores them. */
const classicFlags: Readonly<Record<string, readonly string[]>> = { RUN: [], COPY: ['from', 'chown'], ADD: ['chown'] }
const directiveForm = /^\s*#\s*(syntax|escape|check)\s*=\s*(\S.*)$/i

export function readDockerfile(text: string, args: Readonly<Record<string, string>> = {}): DockerfileFacts {
  const lines = linesOf(text)
  const directives = directivesOf(lines)
  const instructions = instructionsOf(lines, directives.get('escape') === '`' ? '`' : '\\')
  const frontend = directives.get('syntax')?.split(/\s/)[0]
  const images = imagesOf(instructions, args)
  const named = [...images.map(({ image }) => image), frontend ?? '']
  return {
    frontend,
    bases: [...new Set(images.flatMap(({ image, hasPlatform }) => (hasPlatform ? [] : image)))],
    registries: [...new Set(named.flatMap((image) => readImage(image)?.registry ?? []))],
    buildKitSyntax: instructions.map(buildKitSyntaxOf).find(Boolean),
    hasHeredoc: instructions.some(({ hasHeredoc }) => hasHeredoc),
    openArgs: instructions.flatMap(({ name, words }) => (name === 'ARG' ? words.filter((word) => !word.includes('=')) : [])),
  }
}

/** Removes `# syntax=`. The other directives stay at the top, and the instructions keep their line numbers. */
export function withoutFrontend(text: string): string {
  const lines = linesOf(text)
  const top = lines.splice(0, directivesOf(lines).size)
  const kept = top.filter((line) => directiveForm.exec(line)?.[1]?.toLowerCase() !== 'syntax')
  return [...kept, ...(kept.length < top.length ? ['#'] : []), ...lines].join('\n')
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

function instructionsOf(lines: readonly string[], continuation: string): readonly Instruction[] {
  const instructions: Instruction[] = []
  for (let at = 0; at < lines.length; ) {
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
    const all = [...(text.match(/(?:\\.|"(?:\\.|[^"\\])*"|'[^']*'|\S)+/g) ?? [])]
    if (all[0]?.toUpperCase() === 'ONBUILD') all.shift()
    const name = all.shift()?.toUpperCase()
    if (name === undefined) continue
    const firstWord = all.findIndex((word) => !word.startsWith('--'))
    const flags = all.splice(0, firstWord === -1 ? all.length : firstWord)
    const before = at
    // Without its closing line, `<<` is the shell's: a shift, for example.
    for (const end of Object.hasOwn(classicFlags, name) ? heredocEnds(all) : [])
      at = lines.findIndex((each, index) => index >= at && each.replace(/^\t+/, '') === end) + 1 || at
    instructions.push({ line, name, flags, words: all, hasHeredoc: at > before })
  }
  return instructions
}

function heredocEnds(words: readonly string[]): readonly string[] {
  return words.flatMap((word, at) => {
    const end = /^\d*<<-?([^<]*)$/.exec(word)?.[1]
    return (end === '' ? words[at + 1] : end)?.replace(/["'\\]/g, '') || []
  })
}

function buildKitSyntaxOf({ line, name, flags, hasHeredoc }: Instruction): string | undefined {
  if (hasHeredoc) return `the heredoc in line ${line}`
  const known = Object.hasOwn(classicFlags, name) ? classicFlags[name] : undefined
  const flag = known && flags.map((each) => each.slice(2).replace(/=.*/s, '')).find((each) => each && !known.includes(each))
  return flag && `${name} --${flag} in line ${line}`
}

function imagesOf(
  instructions: readonly Instruction[],
  args: Readonly<Record<string, string>>,
): readonly { readonly image: string; readonly hasPlatform: boolean }[] {
  const values = new Map(Object.entries(args))
  const expand = (word: string): string =>
    word
      .replace(/["']/g, '')
      .replace(/\$\{?(\w+)(?::?-([^}]*))?\}?/g, (_whole, name: string, fallback?: string) => values.get(name) || fallback || '')
  const stages = new Set(['scratch'])
  const images: { image: string; hasPlatform: boolean }[] = []
  for (const { name, flags, words } of instructions) {
    for (const word of name === 'ARG' ? words : []) {
      const [, key, value = ''] = /^(\w+)=(.*)/.exec(word) ?? []
      if (key !== undefined && !values.has(key)) values.set(key, expand(value))
    }
    const hasPlatform = flags.some((flag) => flag.startsWith('--platform=') && !flag.includes('$'))
    const sources = name === 'FROM' ? words.slice(0, 1) : flags.flatMap((flag) => /[-=,]from=([^,]+)/.exec(flag)?.[1] ?? [])
    for (const image of sources.map(expand)) images.push({ image, hasPlatform })
    const stage = name === 'FROM' && words[1]?.toUpperCase() === 'AS' ? words[2]?.toLowerCase() : undefined
    // In `FROM node AS node`, the first `node` is an image.
    if (stage !== undefined && images.at(-1)?.image !== stage) stages.add(stage)
  }
  return images.filter(({ image }) => !stages.has(image) && !/^\d+$/.test(image) && readImage(image) !== undefined)
}
