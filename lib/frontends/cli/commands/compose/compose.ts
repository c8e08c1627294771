/** `skein compose`: Docker Compose's commands. They find the project and translate flags; the library does the work. */
import type { Command } from 'commander'
import { type Act, addSharedOptions } from '../../command.js'
import { addProjectOptions, printProject } from './project.js'

export function addComposeCommands(program: Command, act: Act): void {
  const compose = program.command('compose').description("run Docker Compose's commands on the cluster (preview)")
  addSharedOptions(addProjectOptions(compose))
  addSharedOptions(compose.command('config').description('print the merged Compose file')).action(act(printProject))
}
