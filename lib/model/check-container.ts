/** Validates the parts of a task template that apply only to containers. */

import { abilitiesOf, driverOf, isContainer } from './driver-abilities.js'
import type { TaskTemplate } from './service.js'
import { flag, invalid, listOf, mapOf, object, oneOf, optional, text, textMap, wholeNumber } from './validate.js'

const noNul = /^[^\0]*$/
const wordForm = /^[^\s\0]{1,255}$/
const idMax = 2 ** 32 - 2

const words = (form: RegExp, one: string, many: string) => optional(listOf(text(form, one), 256, many))
const texts = optional(textMap(/^[^\0]{1,512}$/, 'a name of 1 to 512 characters', noNul, 'text (quote numbers and booleans)'))
const capabilities = words(/^[A-Za-z_]{1,64}$/, 'a capability such as NET_ADMIN, or ALL', 'capabilities')
const ulimit = wholeNumber(-1, Number.MAX_SAFE_INTEGER, '-1 for no limit')

/** An image name becomes part of a request's path, so it must not contain `..`, `?` or `#`. */
export const imageSchema = text(
  /^(?!.*(?:\.\.|\/\/|\/\.))[A-Za-z0-9[][-\w.:/@[\]]{0,511}$/,
  'an image such as nginx:1.27 or registry.example.com/team/app@sha256:…',
)

export const pidsSchema = wholeNumber(1, 2 ** 22, 'processes and threads')

/** The keys of `FileAccess`. */
export const fileAccessEntries = {
  uid: optional(wholeNumber(0, idMax, 'user id')),
  gid: optional(wholeNumber(0, idMax, 'group id')),
  mode: optional(wholeNumber(0, 0o777, 'permission bits such as 0o440')),
}

export const containerSchema = object({
  entrypoint: optional(listOf(text(noNul, 'text without NUL'), 1024, 'command words')),
  user: optional(text(wordForm, 'a user name, uid or uid:gid, as text')),
  groups: words(wordForm, 'a group name or id, as text', 'groups'),
  hostname: optional(text(/^[^\0\n]{1,255}$/, 'a host name')),
  labels: texts,
  platform: optional(text(/^\w{1,32}(?:\/[-\w.]{1,32}){0,2}$/, 'a platform such as linux/arm64')),
  init: optional(flag()),
  tty: optional(flag()),
  openStdin: optional(flag()),
  readOnly: optional(flag()),
  privileged: optional(flag()),
  capAdd: capabilities,
  capDrop: capabilities,
  securityOptions: words(/^[^\0]+$/, 'an option such as no-new-privileges', 'security options'),
  sysctls: texts,
  ulimits: optional(mapOf(text(/^[a-z]{1,32}$/, 'a limit such as nofile'), object({ soft: ulimit, hard: ulimit }))),
  hosts: words(/^[^\s:\0]{1,255}:[^\s\0]{1,64}$/, 'name:address', 'hosts'),
  dns: optional(
    object({
      servers: words(/^[\dA-Fa-f.:]{2,45}$/, 'an IP address', 'DNS servers'),
      search: words(wordForm, 'a domain', 'domains'),
      options: words(wordForm, 'a resolver option such as ndots:2', 'resolver options'),
    }),
  ),
  devices: words(/^\/[^:\0]+(?::\/[^:\0]+)?(?::[rwm]{1,3})?$/, '/dev/on-host[:/dev/in-container][:rwm]', 'devices'),
  cdiDevices: words(/^[-\w.]+\/[-\w.]+=[-\w.:]+$/, 'a CDI name such as nvidia.com/gpu=all', 'devices'),
  shmBytes: optional(wholeNumber(1, Number.MAX_SAFE_INTEGER, 'bytes')),
  oomScoreAdj: optional(wholeNumber(-1000, 1000, 'higher is killed first')),
  logging: optional(object({ driver: optional(text(wordForm, 'a logging driver such as local')), options: texts })),
  aliases: optional(mapOf(text(wordForm, 'a network name'), listOf(text(wordForm, 'a host name'), 256, 'aliases'))),
  networkMode: optional(oneOf(['host', 'none'])),
  pidMode: optional(oneOf(['host'])),
  ipcMode: optional(oneOf(['host'])),
})

/** Refuses settings that the task's driver would ignore, or that contradict each other. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkContainerTask(task: TaskTemplate): void {
  const { image, container = {}, networks = [] } = task
  if (!isContainer(task)) {
    const [path] = containerPaths(task)
    if (path !== undefined) throw invalid(path, 'applies only to containers; set task.image, or leave it out', undefined)
    return
  }
  const driver = driverOf(task)
  if (!abilitiesOf(driver).images)
    throw invalid('task.image', `the ${driver} driver runs no image; leave out task.driver or task.image`, image)
  for (const name of Object.keys(container.aliases ?? {})) {
    if (!(networks.length === 0 ? ['default'] : networks).includes(name))
      throw invalid(`task.container.aliases.${name}`, 'the task does not join this network; add it to task.networks', name)
  }
  for (const [name, { soft, hard }] of Object.entries(container.ulimits ?? {})) {
    if (hard !== -1 && (soft > hard || soft === -1))
      throw invalid(`task.container.ulimits.${name}.soft`, `is above the hard limit of ${hard}; lower it`, soft)
  }
}

function* containerPaths(task: TaskTemplate): Generator<string> {
  if (task.container !== undefined) yield 'task.container'
  for (const kind of ['secrets', 'configs'] as const) {
    for (const [index, use] of (task[kind] ?? []).entries()) {
      const key = typeof use === 'string' ? undefined : Object.keys(fileAccessEntries).find((key) => key in use)
      if (key !== undefined) yield `task.${kind}[${index}].${key}`
    }
  }
}
