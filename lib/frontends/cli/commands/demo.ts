import { type Command, Option } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import { allOptions } from '../command.js'
import type { CliWorld } from '../world.js'

export function addDemoCommand(program: Command, world: CliWorld, finish: (code: number) => void): void {
  program
    .command('demo')
    .description('five real processes form a cluster on this machine, run a service, and heal while you kill them')
    .option('--script', 'play the story unattended and check it')
    .option('--keep', 'leave its directory behind')
    .addOption(
      new Option('--format <format>', 'how to print what --script found (default table)').choices([
        'table',
        'text',
        'json',
        'jsonl',
      ]),
    )
    .action(async (_options: unknown, command: Command) => {
      const {
        script = false,
        keep = false,
        format,
      } = allOptions(command) as { script?: boolean; keep?: boolean; format?: string }
      const isJson = format === 'json' || format === 'jsonl'
      if (isJson && !script)
        throw new SkeinError(
          'ERR_SKEIN_INVALID_OPTION',
          `format: without --script the demo is a live table for people; add --script`,
          {
            option: 'format',
            got: format,
          },
        )
      finish(await world.runDemo({ script, keep, format: isJson ? 'json' : 'text' }))
    })
}
