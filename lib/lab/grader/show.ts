/**
 * Formats the messages, state and errors of a student's Raft as short text, for the step-by-step account (the story) in the
 * grader's failure report.
 */

const textLengthMax = 200
const itemsMax = 6
const fieldsMax = 12
const depthMax = 3
/** The story names the sender already. */
const impliedFields = new Set(['candidateId', 'leaderId'])

export function clip(text: string, lengthMax = textLengthMax): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text
}

/** An entry appears as `t2:x=5`, which is its term and its command. */
export function formatStudentValue(value: unknown, depth = 0): string {
  if (typeof value === 'string') return JSON.stringify(clip(value, 40))
  if (typeof value === 'function') return 'a function'
  if (typeof value !== 'object' || value === null) return String(value)
  if (depth > depthMax) return '…'
  if (Array.isArray(value)) {
    const items = (part: unknown[]): string[] => part.map((item) => showEntry(item) ?? formatStudentValue(item, depth + 1))
    const isLong = value.length > itemsMax
    const displayed = isLong
      ? [...items(value.slice(0, 2)), `…${value.length - 4} more…`, ...items(value.slice(-2))]
      : items(value)
    return `[${displayed.join(' ')}]`
  }
  const fields = Object.entries(value).filter(([name]) => !impliedFields.has(name))
  const displayed = fields
    .slice(0, fieldsMax)
    .map(([name, field]) => `${clip(name, 40)}: ${formatStudentValue(field, depth + 1)}`)
  return clip(`{${displayed.join(', ')}}`, 2 * textLengthMax)
}

function showEntry(item: unknown): string | undefined {
  if (typeof item !== 'object' || item === null || !('term' in item) || typeof item.term !== 'number') return undefined
  if (item.term === 0) return 't0'
  return `t${item.term}:${'command' in item && typeof item.command === 'string' ? clip(item.command, 20) : 'no-op'}`
}

/**
 * Summarises a server's state from the fields that have the paper's names, taking each from the first source that has it. This is
 * only displayed, and never affects the grade.
 */
export function showState(sources: readonly unknown[]): string {
  const field = (name: string): unknown =>
    sources.map((source) => (source as Record<string, unknown> | null)?.[name]).find((value) => value !== undefined)
  try {
    const role = [field('role'), field('state')].find((value) => typeof value === 'string')
    const [term, vote, snapshot, log, commit] = ['currentTerm', 'votedFor', 'lastIncludedIndex', 'log', 'commitIndex'].map(field)
    const parts = [
      role !== undefined && clip(role, 20),
      term !== undefined && `term ${formatStudentValue(term)}`,
      typeof vote === 'number' && vote > 0 && `voted for S${vote}`,
      Boolean(snapshot) && `snapshot through ${formatStudentValue(snapshot)}`,
      Array.isArray(log) && log.length > 0 && `log ${formatStudentValue(log)}`,
      Boolean(commit) && `commitIndex ${formatStudentValue(commit)}`,
    ]
    return parts.filter((part) => part !== false).join(', ')
  } catch {
    return '' // a getter of the student's class has thrown
  }
}

/** The error's text, and its first locations in the file whose URL is `source`. */
export function showError(error: unknown, source: string): string {
  if (!(error instanceof Error)) return formatStudentValue(error)
  const name = source.slice(source.lastIndexOf('/') + 1)
  const frames = String(error.stack)
    .split('\n')
    .filter((line) => /^\s+at /.test(line) && line.includes(source))
    .map((line) => clip(line.trim().replace(source, () => name)))
  return [clip(`${error.name}: ${error.message}`, 500), ...[...new Set(frames)].slice(0, 2)].join(', ')
}
