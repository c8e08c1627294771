/**
 * Teaching commands of the Raft lab. `skein lab new` writes a starter file for a student's own Raft implementation.
 * `skein lab check` grades that file in seeded simulations, or grades a link to a challenge that was solved in the browser.
 */
import { realpath, stat, writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { commandText } from '../../../base/text/command-text.js'
import { type GraderStage, type StageResult, seedsDefault, stages } from '../../../lab/grader/report.js'
import { formatOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { stageLines } from '../print/grade-text.js'
import type { CliSession, SessionFlags } from '../session.js'

interface CheckFlags extends SessionFlags {
  readonly stage?: GraderStage
  readonly seed?: number
  readonly seeds?: number
  readonly trace?: boolean
  readonly course?: string
  readonly challenge?: string
}

const starterName = 'raft.mjs'

export function addLabCheckCommands(lab: Command, withSession: WithSession): void {
  lab
    .command('new')
    .description('create a starter file for your own Raft implementation')
    .argument('[file]', 'file to create; must not exist', starterName)
    .addOption(formatOption())
    .action(withSession(writeStarter))
  lab
    .command('check')
    .description('grade your Raft implementation or a challenge link; exits 1 on failure. The file runs with your permissions')
    .argument('<file|link>', 'file created by skein lab new, or a quoted lab link')
    .addOption(new Option('--stage <stage>', 'run only this stage').choices(stages))
    .addOption(new Option('--seed <n>', 'run only this seed').argParser(positive).conflicts('seeds'))
    .option('--seeds <n>', `number of seeds per stage (default ${seedsDefault})`, positive)
    .option('--trace', 'print every step of the run selected by --stage and --seed')
    .option('--challenge <id>', 'grade the link against this challenge instead of the one in the link')
    .option('--course <file>', 'load additional challenges from a YAML file')
    .addOption(formatOption())
    .action(withSession(check))
}

function positive(text: string): number {
  if (/^[1-9]\d{0,6}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected a whole number from 1 to 9999999.')
}

async function writeStarter({ deps, output }: CliSession, file: string): Promise<ExitCode> {
  const { starterSource } = await import('../../../lab/grader/index.js')
  const path = resolve(deps.cwd, file)
  const name = commandText([file])
  await writeFile(
    path,
    starterSource.replace('THIS_FILE', () => name.replace(/[\n\r\u2028\u2029]/g, '?')),
    { flag: 'wx' },
  ).catch((error: NodeJS.ErrnoException) =>
    reject(
      'file',
      file,
      error.code === 'EEXIST' ? `${file} exists already; name another file` : `cannot write ${file} (${error.message})`,
    ),
  )
  output.value({ file: path }, `Wrote ${file}. Fill in its TODOs, and then run: skein lab check ${name}`, path)
  return exitCodes.done
}

/**
 * Tells a link from a file by its syntax alone, never by what exists on disk. A grading script must not execute a file that a
 * student has submitted in place of a link.
 */
function check(session: CliSession, subject: string): Promise<ExitCode> {
  const flags: CheckFlags = session.options
  const isLink = flags.challenge !== undefined || /^(?:(?:https?|file):\/\/|#|\s*$)|#\w+=/.test(subject)
  const fileOnlyFlag = isLink
    ? (['stage', 'seed', 'seeds', 'trace'] as const).find((flag) => flags[flag] !== undefined)
    : undefined
  if (fileOnlyFlag !== undefined) reject(fileOnlyFlag, subject, 'applies to a file, and not to a link')
  return isLink ? checkChallenge(session, subject, flags) : checkFile(session, subject, flags)
}

async function checkChallenge({ deps, output }: CliSession, link: string, flags: CheckFlags): Promise<ExitCode> {
  const { checkLink } = await import('../../../lab/raft-lab/check-link.js')
  const { readCourse } = await import('../../../lab/raft-lab/course-file.js')
  const course = flags.course === undefined ? undefined : await readCourse(resolve(deps.cwd, flags.course))
  const result = checkLink(link, course, flags.challenge)
  const { outcome, challenge, reason } = result
  const passed = outcome === 'solved'
  const text = `${outcome}${challenge === undefined ? '' : ` (${challenge.id})`}: ${reason}`
  output.value({ passed, ...result }, { sign: passed ? '✔' : '✖', tone: passed ? 'good' : 'bad', text }, outcome)
  return { solved: exitCodes.done, unsolved: exitCodes.failed, invalid: exitCodes.usage }[outcome]
}

async function checkFile({ deps, output, signal }: CliSession, file: string, flags: CheckFlags): Promise<ExitCode> {
  const isTraced = flags.trace === true
  if (isTraced && (flags.stage === undefined || flags.seed === undefined)) reject('trace', true, 'needs --stage and --seed')
  const path = await realpath(resolve(deps.cwd, file)).catch((error: unknown) =>
    reject('file', file, `cannot read ${file} (${messageOf(error)}); skein lab new writes a starter`),
  )
  if (!(await stat(path)).isFile()) reject('file', file, `${file} is not a regular file`)
  const { grade } = await import('../../../lab/grader/index.js')
  const seeds = flags.seed === undefined ? { from: 1, count: flags.seeds ?? seedsDefault } : { from: flags.seed, count: 1 }
  const requests = (flags.stage === undefined ? stages : [flags.stage]).map((stage) => ({ stage, seeds, isTraced }))
  const results: StageResult[] = []
  for await (const result of grade(path, requests, signal)) {
    const isFirstFailure = results.every(({ passed }) => passed)
    results.push(result)
    if (output.options.format === 'table' && !output.options.quiet)
      output.line(result, stageLines(result, { file, seeds, isFirstFailure }))
  }
  const stagesPassed = results.filter(({ passed }) => passed).length
  const passed = stagesPassed === results.length
  output.value(
    { file, passed, stagesPassed, stages: results },
    `${stagesPassed} of ${results.length} stages passed`,
    String(stagesPassed),
  )
  return passed ? exitCodes.done : exitCodes.failed
}

function reject(option: string, got: unknown, message: string): never {
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: ${message}`, { option, got })
}
