import { type Command, Option } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import { allOptions } from '../command.js'
import type { CliDeps } from '../deps.js'
import { addExamples } from '../help/examples.js'

export function addDemoCommand(program: Command, deps: CliDeps, finish: (code: number) => void): void {
  addExamples(program, ['skein demo'])
  program
    .command('demo')
    .description('run an interactive demo: a local five-node cluster that recovers as you kill its processes')
    .option('--script', 'run the demo non-interactively and check the results')
    .option('--keep', 'keep the demo directory on exit')
    .addOption(
      new Option('--format <format>', 'output format for --script (default table)').choices(['table', 'text', 'json', 'jsonl']),
    )
    .action(async (_options: unknown, command: Command) => {
      const {
        script = false,
        keep = false,
        format,
      } = allOptions(command) as { script?: boolean; keep?: boolean; format?: string }
      const isJson = format === 'json' || format === 'jsonl'
      if (isJson && !script)
        throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `format: without --script the demo is interactive; add --script`, {
          option: 'format',
          got: format,
        })
      finish(await deps.runDemo({ script, keep, format: isJson ? 'json' : 'text' }))
    })
}
