/** Maps commands known from Docker, Compose and kubectl to skein's equivalents. commander handles misspellings. */

import type { Command } from 'commander'
import { alternativeTo } from './commands/compose/alternatives.js'
import { alternativeToFlag, pickFields } from './flag-alternatives.js'

/** Each key lists the ways to type something. The longest match wins. A test parses every suggestion. */
export const commandEquivalents: Readonly<Record<string, readonly string[]>> = {
  'logs, log': ['service logs SERVICE', 'task logs TASK'],
  ps: ['task ls', 'service ps SERVICE'],
  'container, containers, container ls, pod, pods, get pod, get pods, get po': ['task ls'],
  'exec, attach, service exec': ['task exec TASK -- COMMAND'],
  'inspect, describe': ['service inspect SERVICE', 'task inspect TASK', 'node inspect NODE'],
  'ls, list, get': ['service ls', 'task ls', 'node ls'],
  'get service, get services, get svc, get deploy, get deployment, get deployments': ['service ls'],
  'get node, get nodes': ['node ls'],
  'get namespaces, get ns': ['namespace ls'],
  'get secrets': ['secret ls'],
  'get configmaps, get cm': ['config ls'],
  'get jobs, get cronjobs': ['job ls'],
  'get pv, get pvc': ['volume ls'],
  'get events, system events': ['events'],
  images: ['image ls'],
  rmi: ['image rm IMAGE'],
  push: ['image push IMAGE'],
  'build, image build': ['compose build', 'image push IMAGE'],
  login: ['registry login REGISTRY --username USER'],
  logout: ['registry logout REGISTRY'],
  create: ['service create --image IMAGE'],
  'update, set image': ['service update SERVICE --image IMAGE'],
  scale: ['service scale SERVICE=N'],
  autoscale: ['service autoscale SERVICE'],
  start: ['service start SERVICE', 'stack start STACK'],
  'stop, kill, task stop': ['service stop SERVICE', 'stack stop STACK'],
  'restart, rollout restart, task restart': ['service restart SERVICE'],
  'rollback, rollout undo': ['service rollback SERVICE', 'stack rollback STACK'],
  'rm, remove, delete': ['service rm SERVICE', 'stack rm STACK'],
  stats: ['task stats', 'top'],
  port: ['service endpoints SERVICE'],
  'info, system, cluster-info': ['status'],
  version: ['--version'],
  'apply, stack up': ['deploy', 'stack deploy -c FILE STACK'],
  'up -d, up --detach, up --build, up -f': ['compose up -d', 'deploy'],
  'stack down, down ARGUMENT, down -v, down --volumes, down --remove-orphans': ['compose down', 'stack rm STACK'],
  'job run JOB ARGUMENT, job create': ['service run SERVICE -- COMMAND', 'service create --mode replicated-job -- COMMAND'],
  'container run': ['run IMAGE'],
  diff: ['stack plan STACK'],
  swarm: ['up', 'invite worker'],
  'init, swarm init': ['up', 'server add USER@HOST'],
  'join, swarm join': ['up --join JOIN_STRING'],
  'swarm join-token': ['invite worker', 'invite manager'],
  'swarm leave, node leave': ['down', 'node rm NODE'],
  'node update': ['node drain NODE', 'node activate NODE', 'node label NODE KEY=VALUE'],
  drain: ['node drain NODE'],
  cordon: ['node pause NODE'],
  uncordon: ['node activate NODE'],
  'context create': ['context add NAME'],
  'config use-context': ['context use NAME'],
  'config get-contexts': ['context ls'],
  'set, kv set': ['kv put KEY VALUE'],
  'snapshot, snapshots': ['volume snapshot create VOLUME', 'volume snapshot ls'],
  'volume copy': ['volume snapshot create VOLUME'],
  'volume copies': ['volume snapshot ls'],
  'volume discard': ['volume snapshot rm SNAPSHOT'],
  'volume snapshot restore': ['volume restore VOLUME'],
}

const commands: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries(commandEquivalents).flatMap(([typed, meant]) => typed.split(', ').map((each) => [each, meant] as const)),
)

/** Subcommands that have another name here, under any command that has it. */
const synonyms: ReadonlyMap<string, string> = new Map([
  ['delete', 'rm'],
  ['del', 'rm'],
  ['describe', 'inspect'],
])

/** The last command that the parser recognised, and its path. */
function deepestCommand(command: Command, path: readonly string[] = []): { command: Command; path: readonly string[] } {
  const next = subcommandOf(command, command.args[0])
  return next === undefined ? { command, path } : deepestCommand(next, [...path, next.name()])
}

function subcommandOf(command: Command, word = ''): Command | undefined {
  return command.commands.find((each) => [each.name(), ...each.aliases()].includes(word))
}

/** A hint for the usage error that `program` is reporting, if there is one. */
export function hintFor(program: Command, message: string): string | undefined {
  const { command, path } = deepestCommand(program)
  const find = (...words: readonly string[]) => commands.get([...path, ...words].join(' '))
  if (message.startsWith('error: too many arguments'))
    return suggest(find(...command.registeredArguments.map((each) => each.name().toUpperCase()), 'ARGUMENT'))
  // Docker's `--format` takes a Go template.
  if (/^error: option '--format\b.*\{\{/.test(message)) return pickFields
  const [, kind, word = ''] = /^error: unknown (command|option) '([^'=]*)/.exec(message) ?? []
  if (path[0] === 'compose') return alternativeTo(path[1], /^error: option '--timeout/.test(message) ? '--timeout' : word)
  if (kind === undefined) return undefined
  if (kind === 'option') return suggest(find(word)) ?? alternativeToFlag(path, word)
  const synonym = subcommandOf(command, synonyms.get(word))
  if (synonym !== undefined) return suggest([[...path, synonym.name()].join(' ')])
  // Another tool's flags may precede its subcommand. `container logs` means the same as `logs`.
  const isGroup = word === 'container'
  const longer = command.args.slice(1).map((next) => find(word, next) ?? (isGroup ? find(next) : undefined))
  return suggest(longer.find((each) => each !== undefined) ?? find(word))
}

function suggest(meant: readonly string[] | undefined): string | undefined {
  return meant && `Did you mean ${meant.map((each) => `\`skein ${each}\``).join(' or ')}?`
}

/**
 * commander answers `skein help logs` and `skein logs --help` with the general help, and no error.
 * This returns the command line without the request for help, if `program` is about to do that.
 */
export function unknownHelpTopic(program: Command): readonly string[] | undefined {
  const { command, path } = deepestCommand(program)
  const words = command.args.slice(command.args[0] === 'help' ? 1 : 0).filter((each) => each !== '--help' && each !== '-h')
  const [first = '-'] = words
  const isKnown = first.startsWith('-') || first === 'help' || subcommandOf(command, first) !== undefined
  return isKnown || command.commands.length === 0 ? undefined : [...path, ...words]
}
