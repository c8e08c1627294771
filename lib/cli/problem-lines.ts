/** The list of problems as `skein status` prints it. Pure. */

import type { Problem, ProblemList } from '../contract/problems.js'
import { ageText } from '../model/transfer.js'
import type { Lines } from './output.js'

export function problemLines({ items, omitted, stale, asOf }: ProblemList, wallMs: number): Extract<Lines, readonly unknown[]> {
  if (items.length === 0) return ['problems ✔ none']
  const age = (since: Date): string => ageText(wallMs - since.getTime())
  const caveat = stale ? `; others may be missing${asOf === undefined ? '' : `, because the records are ${age(asOf)} old`}` : ''
  const linesOf = ({ severity, title, detail, remedy, since, stale }: Problem) => [
    {
      ...(severity === 'critical' ? ({ sign: '✖', tone: 'bad' } as const) : ({ sign: '○', tone: 'waiting' } as const)),
      text: `${title} (for ${age(since)}${stale ? ', may be out of date' : ''})`,
    },
    ...(detail === '' ? [] : [`  ${detail}`]),
    `  → ${remedy}`,
  ]
  return [
    `problems ${items.length + omitted}${caveat}`,
    ...items.flatMap(linesOf),
    ...(omitted > 0 ? [`and ${omitted} more`] : []),
  ]
}
