/** Tests how the dashboard reads the colours of log lines. In the samples, `~` stands for the start of a control sequence. */
import * as fc from 'fast-check'
import t from 'tap'
import { styleChangesMax, styleChangesOf, styledRuns } from '../../../../lib/features/web/dashboard/log-colours.js'
import { plainText } from '../../../../lib/model/tasks/log-text.js'

const runsOf = (line: string) => styledRuns(plainText(line), 0, styleChangesOf(line))

t.test('colours become classes, and other codes are ignored', async (t) => {
  for (const [line, expected] of [
    ['plain', 'plain'],
    ['a~31mb~0mc', 'a<red>bc'],
    ['~1;92ma~22mb~mc', '<green bold>a<green>bc'],
    ['~41;30ma~49mb', '<grey on-red>a<grey>b'],
    ['~38;5;196ma~38;5;4mb~38;5;240mc', '<red>a<blue>b<grey>c'],
    ['~38;2;0;200;210;4ma', '<cyan underline>a'],
    ['~38:2::250:240:0ma~48:5:2mb', '<yellow>a<yellow on-green>b'],
    ['~58;5;31ma', 'a'],
    ['~8;5;37ma', 'a'],
    ['~2K\0a~35mb', 'a<magenta>b'],
    ['\x1b]8;;http://x\x07~34ma', '<blue>a'],
  ] as const) {
    const runs = runsOf(line.replaceAll('~', '\x1b['))
    t.equal(runs.map(([text, classes]) => (classes && `<${classes.replaceAll('ansi-', '')}>`) + text).join(''), expected, line)
  }
})

t.test('a line has a bounded number of styles', async (t) => {
  t.equal(styleChangesOf('\x1b[31ma\x1b[32mb'.repeat(10_000)).length, styleChangesMax + 1)
})

t.test('whatever a task prints, any part keeps its text, and gets only known classes', async (t) => {
  const unit = fc.constantFrom('\x1b[', '\x1b[31m', '\x1b', ']', ';', ':', 'm', '38', '48', '5', '2', '1', '999', '\r', '"<', 'é')
  const known = /^(?:ansi-(?:(?:on-)?(?:grey|red|green|yellow|blue|magenta|cyan)|bold|dim|italic|underline) ?)*$/
  const property = fc.property(fc.string({ unit, maxLength: 40, size: 'max' }), fc.nat(10), (line, start) => {
    const part = plainText(line).slice(start)
    const runs = styledRuns(part, start, styleChangesOf(line))
    return runs.map(([text]) => text).join('') === part && runs.every(([, classes]) => known.test(classes))
  })
  await t.resolves(fc.assert(property, { numRuns: 2_000, seed: 1 }))
})
