import { type Command, Option } from 'commander'
import { addAccessCommands } from './commands/access.js'
import { addCacheCommands } from './commands/cache.js'
import { addCertificateCommands } from './commands/certificate.js'
import { addClusterCommands } from './commands/cluster.js'
import { addComposeCommands } from './commands/compose/compose.js'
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
import type { CliDeps } from './deps.js'
import { addCompletionCommand } from './help/completion.js'
import { createWithSession } from './with-session.js'

/**
 * Registers the CLI's commands with commander. When you add one, also list it in `help/overview`.
 * @param only Registers just this command and the others of its file, which saves a tenth of a short command's run time. An
 * unknown name registers all.
 */
export function addAllCommands(program: Command, deps: CliDeps, finish: (code: number) => void, only?: string): void {
  const withSession = createWithSession(deps, finish)
  const isWanted = (...names: readonly string[]): boolean => only === undefined || names.includes(only)
  if (isWanted('demo')) addDemoCommand(program, deps, finish)
  if (isWanted('lab')) addLabCommand(program, deps, finish)
  if (isWanted('up', 'server')) addUpCommand(program, deps, finish)
  if (isWanted('down')) addDownCommand(program, withSession)
  if (isWanted('server')) addServerCommands(program, withSession)
  if (isWanted('server')) addUpgradeCommand(program, withSession)
  if (isWanted('status', 'invite')) addClusterCommands(program, withSession)
  if (isWanted('level')) addLevelCommands(program, withSession)
  if (isWanted('doctor')) addDoctorCommand(program, withSession)
  if (isWanted('webhook')) addWebhookCommands(program, withSession)
  if (isWanted('fence')) addFenceCommand(program, withSession)
  if (isWanted('node')) addNodeCommands(program, withSession)
  if (isWanted('namespace')) addNamespaceCommands(program, withSession)
  if (isWanted('service', 'run')) addServiceCommands(program, withSession, deps)
  if (isWanted('rollout')) addRolloutCommands(program, withSession)
  if (isWanted('job')) addJobCommands(program, withSession)
  if (isWanted('stack', 'deploy')) addStackCommands(program, withSession)
  if (isWanted('compose')) addComposeCommands(program, withSession)
  if (isWanted('task')) addTaskCommands(program, withSession)
  if (isWanted('top')) addTopCommand(program, withSession)
  if (isWanted('events', 'audit')) addHistoryCommands(program, withSession)
  if (isWanted('dashboard')) addDashboardCommand(program, withSession)
  if (isWanted('docker-socket')) addDockerSocketCommand(program, withSession)
  if (isWanted('kv')) addKvCommands(program, withSession)
  if (isWanted('cache')) addCacheCommands(program, withSession)
  if (isWanted('secret', 'config')) addPayloadCommands(program, withSession)
  if (isWanted('network')) addNetworkCommands(program, withSession)
  if (isWanted('duty')) addDutyCommands(program, withSession)
  if (isWanted('queue')) addQueueCommands(program, withSession)
  if (isWanted('why')) addWhyCommand(program, withSession)
  if (isWanted('certificate')) addCertificateCommands(program, withSession)
  if (isWanted('volume')) addVolumeCommands(program, withSession)
  if (isWanted('image')) addImageCommands(program, withSession)
  if (isWanted('registry')) addRegistryCommands(program, withSession)
  if (isWanted('access')) addAccessCommands(program, withSession)
  if (isWanted('context')) addContextCommands(program, withSession)
  if (isWanted('token', 'ca', 'lock', 'unlock')) addSecurityCommands(program, withSession)
  if (isWanted('backup', 'backups', 'restore')) addBackupCommands(program, withSession)
  if (isWanted('rehearsal')) addRehearsalCommands(program, withSession)
  if (isWanted('raft')) addRaftCommands(program, withSession)
  if (only === undefined) addCompletionCommand(program, deps) // it lists all the others
  if (program.commands.length === 0) addAllCommands(program, deps, finish)
  else acceptDockerSpellings(program)
}

/** Adds Docker's aliases `list` and `remove`, and its `--detach=BOOL` syntax. */
function acceptDockerSpellings(parent: Command): void {
  for (const group of parent.commands) {
    acceptDockerSpellings(group)
    for (const command of group.commands) {
      if (command.name() === 'ls') command.alias('list')
      if (command.name() === 'rm') command.alias('remove')
      if (command.options.some(({ long }) => long === '--detach')) acceptDetachValues(command)
    }
  }
}

/**
 * Scripts written for Swarm pass `--detach=false` to wait. commander's boolean flags take no value, so each spelling is its own
 * hidden flag.
 */
function acceptDetachValues(command: Command): void {
  command.addOption(new Option('--detach=false').hideHelp())
  command.addOption(new Option('--detach=true').hideHelp().implies({ detach: true }))
}
