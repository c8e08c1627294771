/**
 * Detects where a stack file behaves differently in skein than under `docker stack deploy`. Each rule inspects one service, and
 * returns messages that describe a difference and the edit that deals with it.
 */

import { posix } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { isOnNodeDisk } from '../../../model/data/volume.js'
import { jobRestart } from '../../../model/spec/resolve-mode.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { ComposeDifference } from '../../../model/stacks/stack-mode.js'
import { dependsOnService } from '../../../model/tasks/task-templates.js'
import { dockerLabels } from '../../../runtime/drivers/docker/labels.js'
import type { StackOrigin } from '../compose/load-from.js'
import { entryOf } from '../compose/source/source.js'
import type { SourceNode } from '../compose/source/source-tree.js'
import { bindsOf } from '../mode/context.js'
import { maySpanNodes } from '../routing/hints.js'

export interface RuleSubject {
  readonly spec: ServiceSpec
  /** The service's name in the file. */
  readonly key: string
  /** The service's YAML, as the file has it. */
  readonly written: SourceNode
  /** The content of its configs and mounted files. */
  readonly texts: readonly string[]
  readonly stack: Stack
  /** Gives access to the file's other services, and to its top-level volumes and networks. */
  readonly origin: StackOrigin
}

/** Services that get the same sentence are listed together. */
type Rule = (member: RuleSubject) => readonly string[]

export const swarmRules: readonly (readonly [ComposeDifference['topic'], Rule])[] = [
  ['shared-volume', sharedVolumes],
  ['docker-socket', dockerSocket],
  ['traefik', traefikLabels],
  ['env-file', envFileValues],
  ['ignored-keys', ignoredKeys],
  ['job-attempts', jobAttempts],
  ['unchanged-job', unchangedJob],
  ['templates', taskTemplates],
  ['templates', escapedTemplates],
  ['attachable', attachableNetworks],
  ['container-labels', containerLabels],
]

/** Swarm's container labels after `com.docker.swarm.`, and those that take their place. */
export const labelReplacements = {
  'service.name': dockerLabels.serviceName,
  'service.id': dockerLabels.service,
  'task.name': dockerLabels.taskName,
  'task.id': dockerLabels.task,
  'node.id': dockerLabels.node,
}

function sharedVolumes({ spec, stack, origin }: RuleSubject): readonly string[] {
  const constraintsOf = ({ placement }: ServiceSpec) => placement?.constraints?.map((each) => each.replaceAll(' ', '')).sort()
  const isApart = (other: ServiceSpec) =>
    other.name !== spec.name &&
    constraintsOf(spec) &&
    constraintsOf(other) &&
    !isDeepStrictEqual(constraintsOf(other), constraintsOf(spec))
  return boundVolumes(spec).flatMap((source) => {
    const [key = source] = [...origin.volumes()].find(([, volume]) => volume.source === source) ?? []
    const summary = `share the volume ${source} on one node, where Swarm gives each node its own`
    const edit = (suffix: string) =>
      `set \`name: "${source}-${suffix}"\` under volumes.${key}, and copy existing data to those names`
    if (maySpanNodes([spec])) return `all replicas ${summary}; for one each, ${edit('{{.Task.Slot}}')}`
    const hasRival = stack.services.some((other) => boundVolumes(other).includes(source) && isApart(other))
    return hasRival && !dependsOnService(source)
      ? `despite their different constraints, they ${summary}; for one each, ${edit('{{.Service.Name}}')}`
      : []
  })
}

/** The volumes that tie all replicas to one node. */
function boundVolumes({ mode, task }: ServiceSpec): readonly string[] {
  if (mode === 'global' || mode?.job === 'global') return []
  return (task.mounts ?? [])
    .flatMap((mount) => (mount.type === 'volume' && !mount.shared && isOnNodeDisk(mount) ? (mount.source ?? []) : []))
    .filter((source) => !/\{\{\s*\.(?:Task|Node)\./.test(source))
}

function dockerSocket({ spec }: RuleSubject): readonly string[] {
  const edit =
    'run `mkdir -p /run/skein` and `skein docker-socket /run/skein/docker.sock` on that node, mount `/run/skein:/run/skein`, and point the program at unix:///run/skein/docker.sock'
  return bindsOf(spec)
    .filter(({ source }) => /^(?:\/var)?\/run(?:\/docker\.sock)?$/.test(posix.resolve('/', source)))
    .map(
      ({ source }) =>
        `through ${source}, Docker shows the node's containers, but no services, tasks or nodes; for those, ${edit}`,
    )
}

function traefikLabels({ spec, stack }: RuleSubject): readonly string[] {
  if (!stack.routedByLabels?.includes(spec.name)) return []
  return ["Traefik's labels become routes of skein's own proxy; to leave them to your Traefik, add `x-skein-routes: []`"]
}

/**
 * `parsedFrom` names the env file of a value that Swarm would read differently. The message never shows a value, which may be a
 * password.
 */
function envFileValues({ written }: RuleSubject): readonly string[] {
  const environment = entryOf(written, 'environment')?.value
  const names = new Map<string, readonly string[]>()
  for (const { key, value } of environment?.kind === 'map' ? environment.entries : [])
    if (value.kind === 'scalar' && value.parsedFrom) names.set(value.parsedFrom, [...(names.get(value.parsedFrom) ?? []), key])
  return [...names].map(
    ([file, keys]) =>
      `Swarm takes quotes, $, # and spaces in ${file} literally, which changes ${keys.join(', ')}; for Swarm's values, list the file under env_file as \`{ path: ${JSON.stringify(file)}, format: raw }\``,
  )
}

/** The loader itself reports the keys that skein ignores too. */
function ignoredKeys({ spec: { task, restart, dependsOn }, written, stack, origin }: RuleSubject): readonly string[] {
  if (stack.written?.containers.some(({ key }) => hasConditions(origin.service(key)))) return []
  const { container = {} } = task
  const effects = {
    build: has(written, 'image'),
    container_name: true,
    depends_on: dependsOn,
    devices: container.devices?.length || container.cdiDevices,
    ipc: container.ipcMode,
    links: true,
    network_mode: container.networkMode,
    pid: container.pidMode,
    privileged: container.privileged,
    restart: restart?.when === 'none' && !has(written, 'deploy', 'restart_policy'),
    security_opt: container.securityOptions?.length,
    shm_size: container.shmBytes,
    tmpfs: task.mounts?.some(({ type }) => type === 'tmpfs'),
  }
  return Object.entries(effects)
    .filter(([key, effect]) => effect && has(written, key))
    .map(
      ([key]) =>
        `Swarm ignores \`${key === 'restart' ? 'restart: "no"' : key}\`, and skein applies it; for Swarm's behaviour, remove the key`,
    )
}

/** Swarm rejects a file with such dependencies, so its keys are meant to apply. */
function hasConditions(written: SourceNode | undefined): boolean {
  const dependencies = written && entryOf(written, 'depends_on')?.value
  return dependencies?.kind === 'map' && dependencies.entries.some(({ value }) => has(value, 'condition'))
}

function jobAttempts(member: RuleSubject): readonly string[] {
  const { restart = {} } = member.spec
  const { when, attemptsMax } = jobRestart(restart)
  if (!isSwarmJob(member) || when === 'none' || attemptsMax === (restart.attemptsMax ?? 0)) return []
  return [
    `a job fails after ${attemptsMax + 1} attempts, where Swarm keeps trying; for that, set \`deploy.restart_policy.max_attempts: 0\``,
  ]
}

function unchangedJob(member: RuleSubject): readonly string[] {
  const edit = `run \`skein service restart ${member.spec.name}\` after the deploy`
  return isSwarmJob(member) ? [`Swarm runs a job at every deploy, and skein only if it has changed; to repeat it, ${edit}`] : []
}

function isSwarmJob({ spec: { mode }, written }: RuleSubject): boolean {
  return mode?.job !== undefined && mode.schedule === undefined && has(written, 'deploy', 'mode')
}

function taskTemplates({ spec, key }: RuleSubject): readonly string[] {
  const locations = fieldsWith(/\{\{\s*\.Task\.(?:Name|ID)\s*\}\}/, spec)
  if (locations === '') return []
  const [part, more] = spec.mode === 'global' ? ['{{.Node.ID}}', ', and deploy with --routed'] : ['{{.Task.Slot}}', '']
  return [
    `{{.Task.Name}} and {{.Task.ID}} end in numbers such as .1.1, so ${locations} may not work as a host name or in a URL; for that, use ${key}-${part} there and as \`hostname\`${more}`,
  ]
}

/** Such text cannot be refused, because it may be meant for the program's own templates. */
function escapedTemplates({ spec }: RuleSubject): readonly string[] {
  const locations = fieldsWith(/\{\{-?\s*(?:["`]|print|\/\*)/, spec)
  return locations === ''
    ? []
    : [`Swarm expands escapes such as {{"{{"}} in ${locations}, and skein does not; write the resulting text`]
}

function fieldsWith(template: RegExp, { task: { env = {}, container } }: ServiceSpec): string {
  const texts = [...Object.entries(env), ['hostname', container?.hostname ?? ''] as const]
  return texts.flatMap(([name, text]) => (template.test(text) ? name : [])).join(', ')
}

/** Each node chooses the network's subnet when its first task starts, so the hint gives a command that looks up the DNS address. */
function attachableNetworks({ spec, origin }: RuleSubject): readonly string[] {
  return [...origin.networks().values()]
    .filter(({ name, isAttachable }) => isAttachable && spec.task.networks?.includes(name))
    .map(({ name }) => {
      const dns = `--dns $(docker network inspect -f '{{index .Labels "${dockerLabels.dns}"}}' ${name})`
      return `the attachable network ${name} exists only on nodes with its tasks, and \`docker run\` finds services on it only with \`${dns}\`; if it is routed, use \`skein service run\` to reach tasks on other nodes`
    })
}

/** Prometheus and Loki write the names with underscores. */
function containerLabels({ spec, texts }: RuleSubject): readonly string[] {
  const text = [JSON.stringify(spec), ...texts].join('\n').replace(/\\+\./g, '.')
  if (!/com[._]docker[._]swarm[._]/.test(text)) return []
  const edits = Object.entries(labelReplacements)
    .map(([theirs, ours]) => [`com.docker.swarm.${theirs}`, ours])
    .flatMap((pair) => [pair, pair.map((name) => name.replaceAll('.', '_'))])
    .flatMap(([theirs = '', ours]) => (text.includes(theirs) ? `${theirs} with ${ours}` : []))
  return [
    `Docker's containers get no com.docker.swarm.* labels; unless the program reads them from skein docker-socket, replace ${edits.join(', ') || 'com.docker.swarm with skein'}`,
  ]
}

function has(source: SourceNode, ...keys: readonly string[]): boolean {
  return keys.reduce<SourceNode | undefined>((parent, key) => parent && entryOf(parent, key)?.value, source) !== undefined
}
