/** Formats the cluster's problems (built-in alerts) for `skein status`. No I/O happens here. */

import { ageText } from '../../../model/data/transfer.js'
import { describeScope } from '../../../model/problem.js'
import type { Problem, ProblemList } from '../../../protocol/contract/insight/problems.js'
import type { OutputLines } from './output.js'

export function problemLines(
  { items, omitted, stale, asOf, unchecked = [], limitedTo }: ProblemList,
  wallMs: number,
): Extract<OutputLines, readonly unknown[]> {
  const gaps = unchecked.map((what) => `? not checked because reports are missing: ${what}`)
  if (limitedTo !== undefined) gaps.push(`? not shown with this key or namespace: ${describeScope(limitedTo)}`)
  if (items.length === 0) return gaps.length === 0 ? ['problems ✔ none'] : ['problems none found', ...gaps]
  const age = (since: Date): string => ageText(wallMs - since.getTime())
  const caveat = stale ? `; others may be missing${asOf === undefined ? '' : `, because the records are ${age(asOf)} old`}` : ''
  const linesOf = ({ severity, title, detail, remedy, since, stale, unknown }: Problem) => [
    {
      ...(severity === 'critical' ? ({ sign: '✖', tone: 'bad' } as const) : ({ sign: '○', tone: 'waiting' } as const)),
      text: `${title} (for ${age(since)}${stale ? ', may be out of date' : ''})`,
    },
    ...(detail === '' ? [] : [`  ${detail}`]),
    ...(unknown === undefined ? [] : [`  ? current status unknown: ${unknown}`]),
    `  → ${remedy}`,
  ]
  return [
    `problems ${items.length + omitted}${caveat}`,
    ...items.flatMap(linesOf),
    ...(omitted > 0 ? [`and ${omitted} more`] : []),
    ...gaps,
  ]
}
