/**
 * Tests how the drill (the chaos test) generates, formats and parses its steps, and how it reads its command line. A "year" is
 * the sequence of steps that a seed generates. `A + 2s B` starts fault B two seconds into A.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { readArguments } from './arguments.js'
import { formatStep, kinds, parseSteps, type Step } from './steps.js'
import { drawYear } from './year.js'

function firstSteps(seed: number, count: number): Step[] {
  const year = drawYear(seed)
  return Array.from({ length: count }, () => year.next().value)
}

t.test('a seed always generates the same steps, and twenty seeds cover every kind', async (t) => {
  t.strictSame(firstSteps(7, 30), firstSteps(7, 30))
  t.strictNotSame(firstSteps(7, 30), firstSteps(8, 30))
  const steps = Array.from({ length: 20 }, (_, seed) => firstSteps(seed, 12)).flat()
  t.same([...new Set(steps.map(({ action }) => action.kind))].sort(), kinds.toSorted())
  t.ok(steps.some(({ meanwhile }) => meanwhile !== undefined))
})

t.test('formatted steps parse back to the same steps', async (t) => {
  for (let seed = 0; seed < 100; seed++) {
    const steps = firstSteps(seed, 20)
    t.strictSame(parseSteps(steps.map(formatStep).join(seed % 2 ? '; ' : ' # a; b\r\n')), steps)
  }
})

t.test('a wrong step is refused with its line, its number and what was expected', async (t) => {
  for (const [text, message] of [
    ['backup; explode', /^line 1, step 2, "explode": expected one of deploy, /],
    ['# a; b\r\nbackup; run-job\n\nexplode # c', /^line 4, step 3, "explode": expected one of /],
    ['deploy', /expected deploy good\|crashing\|never-healthy\|slow\|faulty$/],
    ['power-cut h4 5s', /expected power-cut h1\|h2\|h3\|leader\|db\|cache\|receiver /],
    ['power-cut h1 5', /expected power-cut/],
    ['scale 0', /expected scale/],
    ['backup now', /expected backup$/],
    ['backup; upgrade', /only be the first/],
    ['restore + reboot h1', /nothing can overlap restore/],
    ['reboot h1 + 2s backup', /the second action must be/],
    ['backup + reboot h1 + reboot h2', /at most two/],
    ['constructor', /expected one of/],
  ] as const)
    t.throws(() => parseSteps(text), { message }, text)
})

t.test('arbitrary text either parses to steps that round-trip, or is rejected with its line and step number', async (t) => {
  const word = fc.oneof(fc.constantFrom(...kinds, '+', ';', '#', '\n', '3s', '2', 'h1', 'db', 'good', 'app'), fc.string())
  let accepted = 0
  const readsBack = (words: string[]): boolean => {
    try {
      const steps = parseSteps(words.join(' '))
      accepted += steps.length
      return JSON.stringify(parseSteps(steps.map(formatStep).join(';'))) === JSON.stringify(steps)
    } catch (error) {
      return /^line \d+, step \d+, /.test((error as Error).message)
    }
  }
  await fc.assert(fc.property(fc.array(word, { maxLength: 5 }), readsBack), { seed: 1, numRuns: 3_000 })
  t.ok(accepted > 0)
})

t.test('the command line refuses what it would otherwise ignore', async (t) => {
  const read = (line: string) => readArguments(line.split(' '), '/nowhere', 5)
  // `readArguments` also takes the working directory and the default seed.
  t.match(read('--minutes 0.5'), { seed: 5, minutes: 0.5, steps: undefined })
  t.match(read('--seed 0 --steps backup --out logs'), { seed: 0, steps: [{ action: { kind: 'backup' } }], out: /nowhere.logs$/ })
  for (const [line, message] of [
    ['--seed x', /--seed: expected/],
    ['--minutes 0', /--minutes: expected/],
    ['--seeds 5', /needs --simulated/],
    ['--simulated --minutes 1', /cannot be used with --simulated/],
    ['--minutes 1 --steps backup', /not both/],
    ['--steps lost.steps', /is not a file/],
    ['--release old.tgz', /does not exist/],
  ] as const)
    t.throws(() => read(line), { message }, line)
})
