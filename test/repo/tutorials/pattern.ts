/** Turns text from a tutorial page into a pattern that must match a whole string. `…` matches anything. */
export function patternOf(text: string): RegExp {
  return new RegExp(`^${text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replaceAll('…', '.*')}$`)
}
