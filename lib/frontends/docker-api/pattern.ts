/**
 * A small regular expression matcher for the Docker API's name filters. It never backtracks, whereas JavaScript's own could run
 * for hours on a client's pattern. Pure.
 */
import { badRequest } from './errors.js'

const patternCharsMax = 256
const atomForm = /(\\[\W_dDsSwW]|\[(?:\\.|[^\]\\])+\]|[^\\[(){}*+?^$|])([*+?]?)|[|^$]/y

interface Step {
  readonly takes: RegExp | '^' | '$'
  readonly repeat: string
}

/**
 * Supports characters, classes, `^`, `$`, `|`, `*`, `+` and `?`. Matching time is proportional to the pattern's length times the
 * text's.
 * @throws {DockerError} 400 for groups, counts and malformed patterns
 */
export function compilePattern(pattern: string): (text: string) => boolean {
  const rejection = () =>
    badRequest(
      `invalid filter value '${pattern.slice(0, patternCharsMax)}': expected a pattern of at most ${patternCharsMax} characters, without groups or counts`,
    )
  if (pattern.length > patternCharsMax) throw rejection()
  const choices: Step[][] = [[]]
  for (let at = 0; at < pattern.length; at = atomForm.lastIndex) {
    atomForm.lastIndex = at
    const [match, atom = '', repeat = ''] = atomForm.exec(pattern) ?? []
    if (match === undefined) throw rejection()
    if (match === '|') choices.push([])
    else {
      try {
        choices.at(-1)?.push({ takes: match === '^' || match === '$' ? match : new RegExp(`^${atom}$`), repeat })
      } catch {
        throw rejection() // such as the class [z-a]
      }
    }
  }
  return (text) => choices.some((steps) => occurs(steps, text))
}

/** Whether the steps match anywhere in the text. `reached[i]` is true if the steps so far can end at position `i`. */
function occurs(steps: readonly Step[], text: string): boolean {
  let reached = Array.from({ length: text.length + 1 }, () => true)
  for (const { takes, repeat } of steps) {
    const next: boolean[] = []
    for (const [at, isReached] of reached.entries()) {
      if (typeof takes === 'string') next.push(isReached && at === (takes === '^' ? 0 : text.length))
      else {
        const mayTake = reached[at - 1] === true || (next[at - 1] === true && (repeat === '*' || repeat === '+'))
        next.push((isReached && (repeat === '*' || repeat === '?')) || (mayTake && takes.test(text.charAt(at - 1))))
      }
    }
    if (!next.includes(true)) return false
    reached = next
  }
  return true
}
