/**
 * Templates such as `web-{{.Task.Slot}}` in a task's environment, mounts and hostname. The leader expands those that refer to the
 * service's labels, and the task's node expands the others.
 * @see Docker's documentation of `docker service create`, "Create services using templates"
 */

import type { Mount } from '../data/mount.js'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { scopeOf } from '../tenants/scope.js'

/** The supported placeholders. Other text in braces stays unchanged, because it may be another program's template. */
export const templateNames = [
  'Service.ID',
  'Service.Name',
  'Node.ID',
  'Node.Hostname',
  'Node.Platform.Architecture',
  'Node.Platform.OS',
  'Task.ID',
  'Task.Name',
  'Task.Slot',
] as const

/** The alternative to an unsupported template. */
export const templateAdvice = `use one of ${templateNames.map((name) => `{{.${name}}}`).join(' ')}, and put conditions in the entrypoint`

/** The values that templates can refer to. */
export type TemplateValues = Readonly<Record<(typeof templateNames)[number], string>>

type Texts = Readonly<Record<string, string>>
type TaskSpec = ResolvedServiceSpec['task']

const template = new RegExp(`\\{\\{\\s*\\.(${templateNames.join('|').replaceAll('.', '\\.')})\\s*\\}\\}`, 'g')
/** `{{.Service.Labels}}`, `{{.Service.Labels.key}}` and `{{index .Service.Labels "key"}}`. */
const labelTemplate = /\{\{\s*(?:\.Service\.Labels(?:\.(\w+))?|index\s+\.Service\.Labels\s+["`]([^"`{}]*)["`])\s*\}\}/g
/** Matches any template that refers to Swarm's Service, Node or Task objects. */
const likeTemplate = /\{\{(?=[^{}]*\.(?:Service|Node|Task)\b)[^{}]*\}\}/g

/** A template whose value is missing stays unchanged. */
export function fillTemplates(text: string, values: Partial<TemplateValues>): string {
  return text.replace(template, (match, name: keyof TemplateValues) => values[name] ?? match)
}

/** A missing label expands to nothing. The whole map is printed as Go prints it. */
export function fillLabels(text: string, labels: Texts): string {
  return text.replace(labelTemplate, (_match, field: string | undefined, indexed: string | undefined) => {
    const key = field ?? indexed
    if (key !== undefined) return Object.hasOwn(labels, key) ? (labels[key] as string) : ''
    const pairs = Object.keys(labels)
      .sort()
      .map((each) => `${each}:${labels[each]}`)
    return `map[${pairs.join(' ')}]`
  })
}

/** Replaces every supported template with the same text. */
export function replaceTemplates(text: string, replacement: string): string {
  return text.replace(template, replacement).replace(labelTemplate, replacement)
}

export function hasTemplate(text: string): boolean {
  return text.search(likeTemplate) >= 0
}

/** True if a template can give each service its own value. */
export function dependsOnService(text: string): boolean {
  return text.includes('.Service.')
}

/** Returns the templates that look like Swarm's but that skein does not expand. */
export function unknownTemplates(text: string): readonly string[] {
  return (text.match(likeTemplate) ?? []).filter((each) => replaceTemplates(each, '') !== '')
}

/** Applies `fill` to every text of the task that may hold templates. */
export function fillTask<T extends Pick<TaskSpec, 'env' | 'mounts' | 'container'>>(task: T, fill: (text: string) => string): T {
  const { env, mounts, container } = task
  return {
    ...task,
    env: fillValues(env, fill),
    ...(mounts && { mounts: mounts.map((mount) => fillMount(mount, fill)) }),
    ...(container?.hostname !== undefined && { container: { ...container, hostname: fill(container.hostname) } }),
  }
}

const labelled = new WeakMap<ResolvedServiceSpec, TaskSpec>()

/**
 * Fills in what a worker does not know of the service, and gives volumes their names in the engine. Cached, because all tasks of a
 * service share the result.
 */
export function withServiceValues(spec: ResolvedServiceSpec): TaskSpec {
  // As in Swarm, the slot of a global task is its node.
  const values = spec.mode.isGlobal ? { 'Task.Slot': '{{.Node.ID}}' } : {}
  const task =
    labelled.get(spec) ?? fillTask(withScopedVolumes(spec.task), (text) => fillLabels(fillTemplates(text, values), spec.labels))
  labelled.set(spec, task)
  return task
}

/** The parts of a task that follow its service's labels, which may change without a rollout: `env.NAME`, `mounts`, `hostname`. */
export function labelledParts({ env, mounts, container }: TaskSpec): readonly string[] {
  const texts = [
    ...Object.entries(env).map(([name, value]) => [`env.${name}`, value] as const),
    ['mounts', JSON.stringify(mounts ?? [])],
    ['hostname', container?.hostname ?? ''],
  ] as const
  return texts.flatMap(([part, text]) => (text.includes('.Service.Labels') ? part : []))
}

function withScopedVolumes(task: TaskSpec): TaskSpec {
  if (task.namespace === undefined || task.mounts === undefined) return task
  const scoped = (mount: Mount): Mount =>
    mount.type === 'volume' && mount.source !== undefined && mount.external !== true
      ? { ...mount, source: scopeOf(task) + mount.source }
      : mount
  return { ...task, mounts: task.mounts.map(scoped) }
}

function fillMount(mount: Mount, fill: (text: string) => string): Mount {
  const target = fill(mount.target)
  if (mount.type === 'tmpfs') return { ...mount, target }
  if (mount.type === 'files') return { ...mount, target, ...(mount.subpath && { subpath: fill(mount.subpath) }) }
  if (mount.type === 'bind') return { ...mount, target, source: fill(mount.source) }
  return {
    ...mount,
    target,
    ...(mount.source !== undefined && { source: fill(mount.source) }),
    ...(mount.labels && { labels: fillValues(mount.labels, fill) }),
    ...(mount.driverOptions && { driverOptions: fillValues(mount.driverOptions, fill) }),
  }
}

function fillValues(texts: Texts, fill: (text: string) => string): Texts {
  return Object.fromEntries(Object.entries(texts).map(([name, value]) => [name, fill(value)]))
}
