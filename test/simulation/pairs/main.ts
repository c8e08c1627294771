/**
 * The entry point of `npm run pairs`, which runs pairs of operations against a simulated cluster and checks invariants
 * (promises). Failing cases are saved for `--replay`, and with `--minutes` they are minimised first. Exits with 0 if all
 * invariants held, 1 if not, and 2 for invalid flags.
 */
import './instant-keys.js'
import { appendFileSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { messageOf } from '../../../lib/base/errors.js'
import { type PairsArguments, readArguments, usage } from './arguments.js'
import { formatCase } from './case.js'
import { play } from './play.js'
import { Report } from './report.js'
import { shrink } from './shrink.js'

const progressEvery = 250

if (process.argv.includes('--help')) console.log(usage)
else {
  const args = readOrExit()
  if (args.output === 'list') console.log([...args.cases].map(formatCase).join('\n'))
  else await playAll(args)
}

function readOrExit(): PairsArguments {
  try {
    // npm changes the working directory, and passes the original one in INIT_CWD.
    return readArguments(process.argv.slice(2), process.env.INIT_CWD ?? '.')
  } catch (error) {
    console.error(`${messageOf(error)}\n${usage}`)
    return process.exit(2)
  }
}

async function playAll({ cases, minutes, output }: PairsArguments): Promise<void> {
  const [report, beganMs] = [new Report(), performance.now()]
  let file: string | undefined
  for (const testCase of cases) {
    const played = await play(testCase)
    // `broken` is the violation that failed the case, if any, and `story` is the case's event log.
    const { broken, story } = played
    if (output === 'story') console.log([formatCase(testCase), ...story, ''].join('\n'))
    const shortest =
      broken && minutes
        ? await shrink(testCase, async (simpler) => (await play(simpler)).broken?.promise === broken.promise)
        : testCase
    report.add(played)
    if (broken !== undefined) {
      const line = `${formatCase(shortest)}  # ${broken.promise}: ${broken.text.split('\n')[0]}`
      file ??= join(mkdtempSync(join(tmpdir(), 'skein-pairs-')), 'failed.cases')
      appendFileSync(file, `${line}\n`)
      console.log(`FAILED ${line}`)
    }
    if (report.cases % progressEvery === 0) console.log(`${report.cases} cases played`)
    if (minutes !== undefined && performance.now() - beganMs > minutes * 60_000) break
  }
  const { user, system } = process.cpuUsage()
  console.log(`${[...report.lines()].join('\n')}; ${((user + system) / 1e6).toFixed(1)} s of processor time`)
  if (file !== undefined) console.log(`Replay: npm run pairs -- --replay ${file}`)
  process.exitCode = report.hasFailed ? 1 : 0
}
