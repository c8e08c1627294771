/** Joins the first names and counts the rest, as in `a, b and 3 more`, so that a line stays readable with hundreds of them. */
export function listSome(names: readonly string[], { max = 5, total = names.length } = {}): string {
  const shown = names.slice(0, max)
  return shown.join(', ') + (total > shown.length ? ` and ${total - shown.length} more` : '')
}
