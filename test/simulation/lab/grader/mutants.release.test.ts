/**
 * The exhaustive test of `skein lab check`, which grades a student's Raft by simulating it under faults. It has four stages:
 * election, replication, persistence and snapshots. It must pass every correct Raft, and fail every injected bug at the right
 * stage.
 *
 * `plain`, `styles`, `liberties`, `ticking` and `preVoting` are the sources of correct variants, and `mistakes` are text edits
 * that break them. `gradeHere` runs all seeds of one stage in this process.
 */
import t from 'tap'
import { stages } from '../../../../lib/lab/grader/report.js'
import { mistakes } from './mistakes.js'
import { edited, gradeHere, liberties, plain, preVoting, styles, ticking } from './rafts.js'

t.setTimeout(1_790_000)

/** The combinations of style and mistake that no scenario exposes, and which therefore pass. */
const hidden: readonly (readonly [style: RegExp, mistake: RegExp])[] = [
  // The leader has stored its no-op, so the up-to-date check refuses every rival of that term.
  [/no-op/, /own vote that is not stored|vote cleared by a leader/],
  // A follower never has more than one entry that the leader does not know of.
  [/one entry/, /discards the entries after it|installed without the log|begin before the snapshot/],
]

t.test('correct Rafts of every style pass all seeds', async (t) => {
  for (const [style, source] of Object.entries({ ...styles, ...liberties, ticking, preVoting }))
    for (const stage of stages) t.equal((await gradeHere(source, stage)).failure, null, `${style}: ${stage}`)
})

t.test('no mistake fails a stage before its own', async (t) => {
  for (const [name, { stage, edits }] of Object.entries(mistakes))
    for (const earlier of stages.slice(0, stages.indexOf(stage)))
      t.equal((await gradeHere(edited(plain, ...edits), earlier)).failure, null, `${name}: ${earlier}`)
})

for (const [style, source] of Object.entries({ ...styles, preVoting })) {
  t.test(`with ${style}, each mistake fails its stage`, async (t) => {
    for (const [name, { stage, edits }] of Object.entries(mistakes)) {
      const isHidden = hidden.some((pair) => pair[0].test(style) && pair[1].test(name))
      t.equal((await gradeHere(edited(source, ...edits), stage)).passed, isHidden, name)
    }
  })
}
