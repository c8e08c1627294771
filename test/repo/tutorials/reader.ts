/**
 * Tests a tutorial page by typing its commands into real shells. It fails at the first command that does not print what the page
 * shows.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Test } from 'tap'
import { patternOf } from './pattern.js'
import { type Step, stepsOf } from './steps.js'
import type { Terminal } from './terminal.js'
import { unexplainedWarnings } from './warnings.js'

export interface FollowOptions {
  /** The shells, by the name in the page's prompt. A plain `$` prompt has the empty name. */
  readonly terminals: Readonly<Record<string, Terminal>>
  /** Parts of the output that differ between runs. If there are any, the order of the lines may differ too. */
  readonly varying?: readonly RegExp[]
}

/** Only turns a wait that never ends into a readable failure. */
const timeoutMs = 120_000

/**
 * The conventions of the pages:
 *
 * - A command must exit 0, unless the next command is `echo $?`.
 * - A command with the comment `# repeat …` is typed until its output fits.
 * - `…` in the output stands for any text, and on a line of its own for any lines.
 * - `…` never stands for a warning. The page must quote each one: see `unexplainedWarnings`.
 * - A word with `…` in a command is copied from the output that showed the same word.
 *
 * Resolves with the output of each command, in the first of its terminals.
 */
export async function follow(t: Test, page: string, { terminals, varying = [] }: FollowOptions): Promise<[string, string][]> {
  const steps = stepsOf(page)
  const transcript: [string, string][] = []
  const unexplained = new Set<string>()
  for (const [at, step] of steps.entries()) {
    const next = steps[at + 1]
    const mayFail = next?.kind === 'command' && next.command === 'echo $?'
    const outputs = await Promise.all(step.terminals.map((name) => runStep(step, terminals[name] as Terminal, mayFail)))
    const name = step.kind === 'file' ? `save ${step.path}` : step.command
    transcript.push([name, outputs[0] ?? ''])
    t.pass(name)
  }
  // The shop tutorial takes minutes, so all unexplained warnings are reported together at the end.
  if (unexplained.size > 0) throw new Error(`the page does not explain these warnings:\n${[...unexplained].join('\n')}`)
  return transcript

  async function runStep(step: Step, terminal: Terminal, mayFail: boolean): Promise<string> {
    const expected = step.kind === 'file' ? [] : step.expected
    const command =
      step.kind === 'file'
        ? `cat > ${step.path} <<'END_OF_FILE'\n${step.text}END_OF_FILE`
        : step.command.replace(/[^\s=]*…\S*/g, wordFromOutput)
    for (const untilMs = performance.now() + timeoutMs; ; await sleep(250)) {
      const { code, output } = await terminal.type(command)
      for (const warning of unexplainedWarnings(page, output, varying)) unexplained.add(`${command}\n  ${warning}`)
      if ((code === 0 || mayFail) && matchesOutput(expected, output, varying)) return output
      if (!/ # repeat /.test(command) || performance.now() > untilMs)
        throw new Error(`${command}\nexited ${code} and printed:\n${output}\nThe page shows:\n${expected.join('\n')}`)
    }
  }

  function wordFromOutput(word: string): string {
    const pattern = patternOf(word)
    const found = transcript.flatMap(([, output]) => output.split(/\s+/)).findLast((each) => pattern.test(each))
    if (found === undefined) throw new Error(`no output had a word like ${word}`)
    return found
  }
}

export function matchesOutput(expected: readonly string[], output: string, varying: readonly RegExp[]): boolean {
  const tidy = (lines: readonly string[]): string[] =>
    lines
      .map((line) => varying.reduce((text, part, at) => text.replace(part, `<${at}>`), line.trim()).replace(/\s+/g, ' '))
      .filter((line) => line !== '')
  const [wanted, left] = [tidy(expected), tidy(output.split('\n'))]
  for (const line of wanted.filter((each) => each !== '…')) {
    const at = left.findIndex((each) => patternOf(line).test(each))
    if (at === -1) return false
    if (varying.length > 0) left.splice(at, 1)
    else if (at === 0 || wanted.includes('…')) left.splice(0, at + 1)
    else return false
  }
  return left.length === 0 || wanted.includes('…')
}
