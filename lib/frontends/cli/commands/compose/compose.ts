/** `skein compose`: Docker Compose's commands. They find the project and translate flags; the library does the work. */

import type { Command } from 'commander'
import { type Act, addSharedOptions } from '../../command.js'
import { addContainerCommands } from './containers.js'
import { addRemovalCommands } from './down.js'
import { addImageCommands } from './images.js'
import { addInspectCommands } from './inspect.js'
import { addListCommands } from './lists.js'
import { addLogsCommand } from './logs.js'
import { addConfigCommand, addProjectOptions } from './project.js'
import { addRunCommand } from './run.js'
import { addComposeStopCommands } from './stop.js'
import { addUpCommand } from './up.js'

export function addComposeCommands(program: Command, act: Act): void {
  const compose = program.command('compose').description("run Docker Compose's commands on the cluster (preview)")
  addSharedOptions(addProjectOptions(compose))
  addUpCommand(compose, act)
  addRemovalCommands(compose, act)
  addImageCommands(compose, act)
  addListCommands(compose, act)
  addInspectCommands(compose, act)
  addConfigCommand(compose, act)
  addComposeStopCommands(compose, act)
  addContainerCommands(compose, act)
  addLogsCommand(compose, act)
  addRunCommand(compose, act)
}
