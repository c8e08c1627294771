/** Records where an unset variable has become the empty text, so that a deploy can compare that place with what runs. */

import { interpolate, type LookUp } from './interpolate.js'

export interface Blank {
  readonly variable: string
  /** The text before and after the variable, with its other variables filled in. */
  readonly before: string
  readonly after: string
  /** The key, if the variable is the whole value of one. */
  readonly key?: string | undefined
  /** The key has no value of its own, and takes the variable of its name. The service then lacks the key. */
  readonly isInherited?: true
}

/** No text that skein reads has a NUL. */
const mark = '\0'
/** A value may repeat a variable any number of times, and the first uses suffice to notice it. */
const usesMax = 8
/** Enough for a key and the text next to the variable. */
const charsMax = 512

/** @param unset The variables that `text` uses without a value or a default. */
export function blanksIn(text: string, unset: readonly string[], lookUp: LookUp, key?: string): readonly Blank[] {
  return unset.slice(0, usesMax).flatMap((variable) => {
    const marked = interpolate(text, (name) => (name === variable ? mark : lookUp(name)))
    const parts = marked.ok ? marked.text.split(mark) : []
    return parts
      .slice(1, 1 + usesMax)
      .map((after, at) => ({ variable, before: (parts[at] ?? '').slice(-charsMax), after: after.slice(0, charsMax), key }))
  })
}
