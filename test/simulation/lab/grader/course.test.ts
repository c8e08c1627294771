/**
 * Checks the manual's Raft course against the Raft lab, the browser simulator that it links to. A link's fragment encodes a
 * lesson, or an attempt at a challenge. `page` reads a page of the manual.
 */
import t from 'tap'
import { checkLink } from '../../../../lib/lab/raft-lab/check-link.js'
import { lessons } from '../../../../lib/lab/raft-lab/lessons.js'
import { page } from '../../../support/documents.js'

const linksOf = (name: string): string[] => page(name).match(/(?<=\]\()http:\/\/127\.0\.0\.1:7238\/[^)]*/g) ?? []
const fieldsOf = (link: string): URLSearchParams => new URLSearchParams(new URL(link).hash.slice(1))
const challengesOf = (name: string): Set<string> => new Set(linksOf(name).flatMap((link) => fieldsOf(link).getAll('challenge')))

t.test('every challenge of the course has an answer, and every answer solves its challenge', async (t) => {
  t.equal(challengesOf('guides/course').size, 7)
  t.strictSame([...challengesOf('guides/course-answers')], [...challengesOf('guides/course')])
  for (const link of linksOf('guides/course-answers')) t.match(checkLink(link), { outcome: /^solved$/ }, link)
})

t.test('the lectures show every lesson, and switch off only the rule of that lesson', async (t) => {
  const displayed = linksOf('guides/course')
    .map(fieldsOf)
    .filter((fields) => fields.has('lesson'))
  t.equal(new Set(displayed.map((fields) => fields.get('lesson'))).size, lessons.length)
  for (const fields of displayed) {
    const lesson = lessons[Number(fields.get('lesson'))]
    t.ok(lesson, String(fields))
    // `off` names a Raft rule to disable. It must be the one that the lesson's own comparison run (`contrast`) disables.
    if (fields.has('off')) t.match(JSON.stringify(lesson?.contrast?.link), fields.get('off') as string, String(fields))
  }
})

t.test('a lesson cites the same section of the paper as the lecture that shows it', async (t) => {
  const rows = [...page('guides/course').matchAll(/^\| \d+ \| \[Lesson (\d+)\].*\((§[\d.]+)/gm)]
  // Lesson 0 is an overview, for which the lecture cites the paper's introduction.
  const cited = rows.filter(([, id]) => id !== '0')
  t.ok(cited.length >= 7)
  for (const [, id, section] of cited) t.match(lessons[Number(id)]?.answer, `(${section}`, `lesson ${id}`)
})
