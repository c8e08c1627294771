/**
 * The flags of `skein service create` and `update` for images, mounts, ports, routes and containers, named as in
 * `docker service create`. Each entry gives the flag, its path in the service spec and its help text.
 */
import { InvalidArgumentError } from 'commander'
import type { Mount } from '../../../model/data/mount.js'
import type { Route } from '../../../model/traffic/http-route.js'
import type { Port } from '../../../model/traffic/port.js'
import { integer, pairOf } from '../flags.js'
import { mountIn, mountText, portName, portsIn, portText, routeIn, routeName, routeText, securityOptionIn } from './long-flags.js'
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

const at = 'task.container'
const capability = (name: unknown): string => String(name).toUpperCase().replace(/^CAP_/, '')
const asCapability = { nameOf: capability, show: capability }
const beforeColon = (text: unknown): string => String(text).replace(/[:=].*/, '')

export const portSetting: SpecSetting = list(
  'publish <port>',
  'ports',
  'publish a port, such as 8080:80 or published=8080,target=80,mode=host; without a target the task gets $PORT',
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
    parse: routeIn,
    nameOf: (item) => routeName(item as Route),
    nameIn: (text) => routeName(routeIn(text)),
    show: (item) => routeText(item as Route),
    removedBy: 'route',
  },
)

export const containerSettings: readonly SpecSetting[] = [
  value('image <image>', 'task.image', 'container image to run', { ...asText, clears: ['task.localImage'] }),
  value('entrypoint <command>', `${at}.entrypoint`, "override the image's entrypoint", {
    ...asCommand,
    parse: (text) => (text === '' ? [] : parseCommandLine(text)),
  }),
  list(
    'mount <mount>',
    'task.mounts',
    'attach a mount, such as data:/var/lib/data or type=bind,source=/srv,target=/srv,readonly',
    {
      parse: mountIn,
      nameOf: (item) => (item as Mount).target,
      show: (item) => mountText(item as Mount),
      isKeyed: true,
      removedBy: 'target',
    },
  ),
  value('user <user>', `${at}.user`, 'user to run as: name, uid or uid:gid', { ...asOptionalText, short: '-u' }),
  list('group <group>', `${at}.groups`, 'supplementary group for the user'),
  value(
    'hostname <name>',
    `${at}.hostname`,
    'container host name; supports templates such as web-{{.Task.Slot}}',
    asOptionalText,
  ),
  map('container-label <key=value>', `${at}.labels`, 'container label'),
  value('platform <platform>', `${at}.platform`, 'image platform, such as linux/arm64', asOptionalText),
  toggle('init', `${at}.init`, 'run an init process that forwards signals'),
  { ...toggle('tty', `${at}.tty`, 'allocate a TTY'), short: '-t' },
  toggle('read-only', `${at}.readOnly`, 'mount the root file system read-only'),
  toggle('privileged', `${at}.privileged`, 'run privileged containers, on nodes that allow them'),
  list('cap-add <capability>', `${at}.capAdd`, 'add a Linux capability', { ...asCapability, opposite: 'cap-drop' }),
  list('cap-drop <capability>', `${at}.capDrop`, 'drop a Linux capability', { ...asCapability, opposite: 'cap-add' }),
  list('security-opt <option>', `${at}.securityOptions`, 'security option, such as no-new-privileges or seccomp=FILE', {
    parse: securityOptionIn,
  }),
  map('sysctl <key=value>', `${at}.sysctls`, 'kernel parameter'),
  map('ulimit <name=soft[:hard]>', `${at}.ulimits`, 'resource limit, such as nofile=1024:4096', {
    parse: ulimitIn,
    show: ulimitText,
  }),
  list('host <name:address>', `${at}.hosts`, 'additional /etc/hosts entry', {
    parse: (text) => text.replace('=', ':'),
    nameOf: beforeColon,
    nameIn: beforeColon,
  }),
  list('dns <address>', `${at}.dns.servers`, 'DNS server'),
  list('dns-search <domain>', `${at}.dns.search`, 'DNS search domain'),
  list('dns-option <option>', `${at}.dns.options`, 'DNS resolver option'),
  list('device <path>', `${at}.devices`, 'host device to expose, such as /dev/dri', { nameOf: beforeColon, nameIn: beforeColon }),
  value('network-mode <mode>', `${at}.networkMode`, 'use network mode host or none instead of attaching networks', {
    ...asOptionalText,
    fallback: 'off',
  }),
  value('shm-size <amount>', `${at}.shmBytes`, 'size of /dev/shm', asMemory),
  value('oom-score-adj <n>', `${at}.oomScoreAdj`, 'OOM killer score adjustment, from -1000 to 1000', {
    parse: integer,
    show: String,
  }),
  value('limit-pids <n>', 'task.resources.limit.pids', 'maximum number of processes and threads per task', {
    ...asCount,
    none: ['0'],
  }),
  value('log-driver <name>', `${at}.logging.driver`, 'Docker logging driver', {
    ...asOptionalText,
    fallback: "the engine's",
  }),
  // The values are not shown, because they may hold a token.
  map('log-opt <key=value>', `${at}.logging.options`, 'logging driver option', { show: (item) => (item as [string])[0] }),
]

type Ulimit = readonly [name: string, limits: { readonly soft: number; readonly hard: number }]

function ulimitIn(text: string): Ulimit {
  const [name, limits] = pairOf(text)
  const [soft = '', hard = soft, excess] = limits.split(':')
  if (excess !== undefined) throw new InvalidArgumentError('Expected NAME=SOFT[:HARD].')
  return [name, { soft: integer(soft), hard: integer(hard) }]
}

function ulimitText(item: unknown): string {
  const [name, { soft, hard }] = item as Ulimit
  return `${name}=${soft}:${hard}`
}
