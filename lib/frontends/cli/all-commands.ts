import { type Command, Option } from 'commander'
import { actIn } from './command.js'
import { addAccessCommands } from './commands/access.js'
import { addCertificateCommands } from './commands/certificate.js'
import { addClusterCommands } from './commands/cluster.js'
import { addContextCommands } from './commands/context.js'
import { addDashboardCommand } from './commands/dashboard.js'
import { addBackupCommands } from './commands/data/backup.js'
import { addImageCommands } from './commands/data/image.js'
import { addPayloadCommands } from './commands/data/payload.js'
import { addRehearsalCommands } from './commands/data/rebuild.js'
import { addRegistryCommands } from './commands/data/registry.js'
import { addVolumeCommands } from './commands/data/volume.js'
import { addDemoCommand } from './commands/demo.js'
import { addDockerSocketCommand } from './commands/docker-socket.js'
import { addDoctorCommand } from './commands/doctor.js'
import { addDownCommand } from './commands/down.js'
import { addDutyCommands } from './commands/duty.js'
import { addHistoryCommands } from './commands/events.js'
import { addFenceCommand } from './commands/fence.js'
import { addWhyCommand } from './commands/http.js'
import { addKvCommands } from './commands/kv.js'
import { addLabCommand } from './commands/lab.js'
import { addLevelCommands } from './commands/level.js'
import { addNamespaceCommands } from './commands/namespace.js'
import { addNetworkCommands } from './commands/network.js'
import { addNodeCommands } from './commands/node.js'
import { addQueueCommands } from './commands/queue.js'
import { addRaftCommands } from './commands/raft.js'
import { addSecurityCommands } from './commands/security.js'
import { addServerCommands } from './commands/server.js'
import { addUpgradeCommand } from './commands/server-upgrade.js'
import { addJobCommands } from './commands/services/job.js'
import { addRolloutCommands } from './commands/services/rollout.js'
import { addServiceCommands } from './commands/services/service.js'
import { addTaskCommands } from './commands/services/task.js'
import { addStackCommands } from './commands/stacks/stack.js'
import { addTopCommand } from './commands/top.js'
import { addUpCommand } from './commands/up.js'
import { addWebhookCommands } from './commands/webhook.js'
import type { CliWorld } from './world.js'

/** In the order of the help text. */
export function addAllCommands(program: Command, world: CliWorld, finish: (code: number) => void): void {
  const act = actIn(world, finish)
  addDemoCommand(program, world, finish)
  addLabCommand(program, world, finish)
  addUpCommand(program, world, finish)
  addDownCommand(program, act)
  addServerCommands(program, act)
  addUpgradeCommand(program, act)
  addClusterCommands(program, act)
  addLevelCommands(program, act)
  addDoctorCommand(program, act)
  addWebhookCommands(program, act)
  addFenceCommand(program, act)
  addNodeCommands(program, act)
  addNamespaceCommands(program, act)
  addServiceCommands(program, act, world)
  addRolloutCommands(program, act)
  addJobCommands(program, act)
  addStackCommands(program, act)
  addTaskCommands(program, act)
  addTopCommand(program, act)
  addHistoryCommands(program, act)
  addDashboardCommand(program, act)
  addDockerSocketCommand(program, act)
  addKvCommands(program, act)
  addPayloadCommands(program, act)
  addNetworkCommands(program, act)
  addDutyCommands(program, act)
  addQueueCommands(program, act)
  addWhyCommand(program, act)
  addCertificateCommands(program, act)
  addVolumeCommands(program, act)
  addImageCommands(program, act)
  addRegistryCommands(program, act)
  addAccessCommands(program, act)
  addContextCommands(program, act)
  addSecurityCommands(program, act)
  addBackupCommands(program, act)
  addRehearsalCommands(program, act)
  addRaftCommands(program, act)
  // Docker's longer names of the two most typed commands, and its spelling of a flag.
  for (const noun of program.commands)
    for (const command of noun.commands) {
      if (command.name() === 'ls') command.alias('list')
      if (command.name() === 'rm') command.alias('remove')
      if (command.options.some(({ long }) => long === '--detach')) acceptDetachValues(command)
    }
}

/** Scripts written for Swarm say `--detach=false` to wait. commander gives a switch no value, so each spelling is a switch. */
function acceptDetachValues(command: Command): void {
  command.addOption(new Option('--detach=false').hideHelp())
  command.addOption(new Option('--detach=true').hideHelp().implies({ detach: true }))
}
