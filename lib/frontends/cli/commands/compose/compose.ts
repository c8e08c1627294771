/** `skein compose`: Docker Compose's commands. They find the project and translate flags; the library does the work. */

import type { Command } from 'commander'
import { addSharedOptions, type WithSession } from '../../command.js'
import { addExamples } from '../../help/examples.js'
import { addContainerCommands } from './containers.js'
import { addRemovalCommands } from './down.js'
import { addImageCommands } from './images.js'
import { addInspectCommands } from './inspect.js'
import { addListCommands } from './lists.js'
import { addLogsCommand } from './logs.js'
import { addProcessCommands } from './processes.js'
import { addConfigCommand, addProjectOptions } from './project.js'
import { addRunCommand } from './run.js'
import { addComposeStopCommands } from './stop.js'
import { addUpCommand } from './up.js'

export function addComposeCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein compose up -d',
    'skein compose pull',
    'skein compose down',
    'skein compose up -d --no-deps --build web',
    'skein compose build --pull web',
    'skein compose rm --stop --force web',
    'skein compose ps --all',
    'skein compose kill -s HUP web',
    'skein compose top web',
    'skein compose port web 80',
    'skein compose images',
    'skein compose stats --no-stream',
    'skein compose ls',
    'skein compose version',
    'skein compose config',
    'skein compose stop web',
    'skein compose start',
    'skein compose restart web',
    'skein compose run --rm web node migrate.js',
    'skein compose exec -T db psql -U postgres',
    'skein compose cp db:/var/backups ./backups',
    'skein compose logs --follow --tail 20 web',
  ])
  const compose = program.command('compose').description("run Docker Compose's commands on the cluster (preview)")
  addSharedOptions(addProjectOptions(compose))
  addUpCommand(compose, withSession)
  addRemovalCommands(compose, withSession)
  addImageCommands(compose, withSession)
  addListCommands(compose, withSession)
  addInspectCommands(compose, withSession)
  addConfigCommand(compose, withSession)
  addComposeStopCommands(compose, withSession)
  addContainerCommands(compose, withSession)
  addProcessCommands(compose, withSession)
  addLogsCommand(compose, withSession)
  addRunCommand(compose, withSession)
}
