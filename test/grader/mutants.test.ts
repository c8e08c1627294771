import t from 'tap'
import { stages } from '../../lib/grader/report.js'
import { edited, gradeHere, mistakes, styles, ticking } from './rafts.js'

t.setTimeout(900_000)

/** Pairs of style and mistake that the grader judges differently. Undefined is a pass. */
function expectedRule(style: string, name: string, rule: string): string | undefined {
  // The leader has stored its no-op, so the up-to-date check refuses every rival of that term.
  if (style.includes('no-op') && name === "a candidate's own vote that is not stored") return undefined
  // No scenario gives a follower more than one entry that the leader does not know of.
  if (style.includes('one entry') && name === 'a snapshot that discards the entries after it') return undefined
  // The candidate gives away its own vote first, and then counts it.
  return style.includes('only with heartbeats') && name === 'two votes in a term' ? 'majority-vote' : rule
}

t.test('correct Rafts of every style pass all seeds', async (t) => {
  for (const [style, source] of Object.entries({ ...styles, ticking }))
    for (const stage of stages) t.equal((await gradeHere(source, stage)).failure, null, `${style}: ${stage}`)
})

for (const [style, source] of Object.entries(styles)) {
  t.test(`with ${style}, each mistake fails its own stage and no earlier one`, async (t) => {
    for (const [name, { stage, rule, edits }] of Object.entries(mistakes)) {
      const mistaken = edited(source, ...edits)
      for (const earlier of stages.slice(0, stages.indexOf(stage)))
        t.equal((await gradeHere(mistaken, earlier)).failure, null, `${name}: ${earlier}`)
      const { failure } = await gradeHere(mistaken, stage)
      t.equal((failure?.mistake ?? failure)?.property, expectedRule(style, name, rule), name)
    }
  })
}
