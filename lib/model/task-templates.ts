/** Templates such as `web-{{.Task.Slot}}` in a task's environment. The node that runs the task expands them. */

/** The values that templates can refer to. */
export interface TaskFacts {
  readonly 'Service.ID': string
  readonly 'Service.Name': string
  readonly 'Node.ID': string
  readonly 'Node.Hostname': string
  readonly 'Task.ID': string
  /** SERVICE.SLOT */
  readonly 'Task.Name': string
  readonly 'Task.Slot': string
}

const names = {
  'Service.ID': true,
  'Service.Name': true,
  'Node.ID': true,
  'Node.Hostname': true,
  'Task.ID': true,
  'Task.Name': true,
  'Task.Slot': true,
} as const satisfies Readonly<Record<keyof TaskFacts, true>>

/** The supported placeholders. Other text in braces stays unchanged, because it may be another program's template. */
export const templateNames = Object.keys(names) as readonly (keyof TaskFacts)[]

const template = /\{\{\s*\.([A-Za-z]+\.[A-Za-z]+)\s*\}\}/g
/** Matches any template that refers to Swarm's Service, Node or Task objects. */
const likeTemplate = /\{\{[^{}]*\.(?:Service|Node|Task)\b[^{}]*\}\}/g

/** @see Docker's documentation of `docker service create`, "Create services using templates" */
export function fillTemplates(text: string, facts: TaskFacts): string {
  return text.replace(template, (whole, name: string) => (isKnown(name) ? facts[name] : whole))
}

export function hasTemplate(text: string): boolean {
  return text.search(likeTemplate) >= 0
}

/** Returns the templates that look like Swarm's but that skein does not expand. */
export function unknownTemplates(text: string): readonly string[] {
  return (text.match(likeTemplate) ?? []).filter((each) => {
    const name = new RegExp(`^${template.source}$`).exec(each)?.[1]
    return name === undefined || !isKnown(name)
  })
}

function isKnown(name: string): name is keyof TaskFacts {
  return Object.hasOwn(names, name)
}
