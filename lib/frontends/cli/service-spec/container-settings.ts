/**
 * The flags of `skein service create` and `update` for images, mounts, ports, routes and containers, named as in
 * `docker service create`. Each entry gives the flag, its path in the service spec and its help text.
 *
 * In an update, `--FLAG-rm` removes the list items whose name (`nameOf`) matches the name in its argument (`nameIn`). `removedBy`
 * is that argument's placeholder in the help. With `isKeyed`, a new item replaces one of the same name. `opposite` is a flag that
 * removes items in place of `--FLAG-rm`.
 *
 * For a single value, `fallback` is the default as the help shows it, `none` lists the values that unset it in an update, and
 * `clears` lists the paths that setting it removes.
 */
import { InvalidArgumentError } from 'commander'
import type { Mount } from '../../../model/data/mount.js'
import type { Route } from '../../../model/traffic/http-route.js'
import type { Port } from '../../../model/traffic/port.js'
import { integer, pairOf } from '../flags.js'
import {
  mountText,
  parseMountFlag,
  parseRouteFlag,
  portName,
  portsIn,
  portText,
  routeName,
  routeText,
  securityOptionIn,
} from './long-flags.js'
import {
  asCommand,
  asCount,
  asMemory,
  asOptionalText,
  asText,
  list,
  map,
  parseCommandLine,
  type SpecSetting,
  toggle,
  value,
} from './setting.js'

const containerPath = 'task.container'
const capability = (name: unknown): string => String(name).toUpperCase().replace(/^CAP_/, '')
const asCapability = { nameOf: capability, show: capability }
const beforeColon = (text: unknown): string => String(text).replace(/[:=].*/, '')

export const portSetting: SpecSetting = list(
  'publish <port>',
  'ports',
  'publish a port, such as 8080:80 or published=8080,target=80,mode=host; as in Docker, a lone number is the target, on which the task must listen; with only published=8080, a process gets $PORT',
  {
    short: '-p',
    parse: portsIn,
    expand: (item) => [item].flat().flatMap(portsIn),
    nameOf: (item) => portName(item as Port),
    nameIn: (text) => portName(/^[a-z][-\w]*$/i.test(text) ? { name: text } : (portsIn(text)[0] as Port)),
    show: (item) => portText(item as Port),
    removedBy: 'target',
  },
)

export const routeSetting: SpecSetting = list(
  'route <route>',
  'routes',
  'route HTTP requests to the service, such as example.com/api or host=example.com,port=80,tls=acme',
  {
    parse: parseRouteFlag,
    nameOf: (item) => routeName(item as Route),
    nameIn: (text) => routeName(parseRouteFlag(text)),
    show: (item) => routeText(item as Route),
    removedBy: 'route',
  },
)

export const containerSettings: readonly SpecSetting[] = [
  value('image <image>', 'task.image', 'container image to run', { ...asText, clears: ['task.localImage'] }),
  value('entrypoint <command>', `${containerPath}.entrypoint`, "override the image's entrypoint", {
    ...asCommand,
    parse: (text) => (text === '' ? [] : parseCommandLine(text)),
  }),
  list(
    'mount <mount>',
    'task.mounts',
    'attach a mount, such as data:/var/lib/data or type=bind,source=/srv,target=/srv,readonly',
    {
      parse: parseMountFlag,
      nameOf: (item) => (item as Mount).target,
      show: (item) => mountText(item as Mount),
      isKeyed: true,
      removedBy: 'target',
    },
  ),
  value('user <user>', `${containerPath}.user`, 'user to run as: name, uid or uid:gid', { ...asOptionalText, short: '-u' }),
  list('group <group>', `${containerPath}.groups`, 'supplementary group for the user'),
  value(
    'hostname <name>',
    `${containerPath}.hostname`,
    'container host name; supports templates such as web-{{.Task.Slot}}',
    asOptionalText,
  ),
  map('container-label <key=value>', `${containerPath}.labels`, 'container label'),
  value('platform <platform>', `${containerPath}.platform`, 'image platform, such as linux/arm64', asOptionalText),
  toggle('init', `${containerPath}.init`, 'run an init process that forwards signals'),
  { ...toggle('tty', `${containerPath}.tty`, 'allocate a TTY'), short: '-t' },
  toggle('read-only', `${containerPath}.readOnly`, 'mount the root file system read-only'),
  toggle('privileged', `${containerPath}.privileged`, 'run privileged containers, on nodes that allow them'),
  list('cap-add <capability>', `${containerPath}.capAdd`, 'add a Linux capability', { ...asCapability, opposite: 'cap-drop' }),
  list('cap-drop <capability>', `${containerPath}.capDrop`, 'drop a Linux capability', { ...asCapability, opposite: 'cap-add' }),
  list(
    'security-opt <option>',
    `${containerPath}.securityOptions`,
    'security option, such as no-new-privileges or seccomp=FILE',
    {
      parse: securityOptionIn,
    },
  ),
  map('sysctl <key=value>', `${containerPath}.sysctls`, 'kernel parameter'),
  map('ulimit <name=soft[:hard]>', `${containerPath}.ulimits`, 'resource limit, such as nofile=1024:4096', {
    parse: parseUlimit,
    show: ulimitText,
  }),
  list('host <name:address>', `${containerPath}.hosts`, 'additional /etc/hosts entry', {
    parse: (text) => text.replace('=', ':'),
    nameOf: beforeColon,
    nameIn: beforeColon,
  }),
  list('dns <address>', `${containerPath}.dns.servers`, 'DNS server'),
  list('dns-search <domain>', `${containerPath}.dns.search`, 'DNS search domain'),
  list('dns-option <option>', `${containerPath}.dns.options`, 'DNS resolver option'),
  list('device <path>', `${containerPath}.devices`, 'host device to expose, such as /dev/dri', {
    nameOf: beforeColon,
    nameIn: beforeColon,
  }),
  value('network-mode <mode>', `${containerPath}.networkMode`, 'use network mode host or none instead of attaching networks', {
    ...asOptionalText,
    fallback: 'off',
  }),
  value('shm-size <amount>', `${containerPath}.shmBytes`, 'size of /dev/shm', asMemory),
  value('oom-score-adj <n>', `${containerPath}.oomScoreAdj`, 'OOM killer score adjustment, from -1000 to 1000', {
    parse: integer,
    show: String,
  }),
  value('limit-pids <n>', 'task.resources.limit.pids', 'maximum number of processes and threads per task', {
    ...asCount,
    none: ['0'],
  }),
  value('log-driver <name>', `${containerPath}.logging.driver`, 'Docker logging driver', {
    ...asOptionalText,
    fallback: "the engine's",
  }),
  // The values are not shown, because they may hold a token.
  map('log-opt <key=value>', `${containerPath}.logging.options`, 'logging driver option', {
    show: (item) => (item as [string])[0],
  }),
]

type Ulimit = readonly [name: string, limits: { readonly soft: number; readonly hard: number }]

function parseUlimit(text: string): Ulimit {
  const [name, limits] = pairOf(text)
  const [soft = '', hard = soft, excess] = limits.split(':')
  if (excess !== undefined) throw new InvalidArgumentError('Expected NAME=SOFT[:HARD].')
  return [name, { soft: integer(soft), hard: integer(hard) }]
}

function ulimitText(item: unknown): string {
  const [name, { soft, hard }] = item as Ulimit
  return `${name}=${soft}:${hard}`
}
