/**
 * The steps of the drill, a chaos test that runs examples/shop on three hosts, and their text format. The real drill and the
 * simulated one run the same steps.
 *
 * A step is one action, or two that overlap: `deploy slow + 3s power-cut db 20s` cuts the power three seconds into the deploy.
 */

export const hostNames = ['h1', 'h2', 'h3'] as const
export type HostName = (typeof hostNames)[number]

/** `db` and `cache` are the hosts with that service's data. A role is looked up when its step begins. */
export const usualTargets = [...hostNames, 'leader', 'db', 'cache'] as const
/** `receiver` is the host to which the step moves data, or would move the database. */
const targets = [...usualTargets, 'receiver'] as const
export type Target = (typeof targets)[number]

/** Where a move takes the data. */
export function hostAfter(host: HostName = 'h1'): HostName {
  return hostNames[(hostNames.indexOf(host) + 1) % hostNames.length] as HostName
}

/** The app's replicas during a rebalance. Three hosts are uneven once one of them has taken three more than the usual two. */
export const crowdedReplicas = 5

/** A `slow` version is good, but takes long to become healthy. A `faulty` one is healthy, fails requests, and comes as a canary. */
export const versions = ['good', 'crashing', 'never-healthy', 'slow', 'faulty'] as const
export type Version = (typeof versions)[number]

/** An operation that the operator performs with skein. */
export type Change =
  | { readonly kind: 'deploy'; readonly version: Version }
  | { readonly kind: 'change-secret' }
  | { readonly kind: 'change-label' }
  /** The app gets a new label from `docker service update`, through `skein docker-socket`. */
  | { readonly kind: 'docker-update' }
  | { readonly kind: 'update-db' }
  /** The service gets another name in the file, which is deployed with `--prune`. */
  | { readonly kind: 'rename'; readonly service: 'app' | 'web'; readonly version: 'good' | 'crashing' }
  | { readonly kind: 'rollback' }
  /** Deploys a new image with a new secret, and rolls the whole stack back. */
  | { readonly kind: 'stack-rollback' }
  /** Deploys a changed file that the app mounts, and rolls the app back. */
  | { readonly kind: 'change-files' }
  /** Deploys a good version, pauses its rollout for `seconds`, and resumes it. */
  | { readonly kind: 'pause'; readonly seconds: number }
  | { readonly kind: 'scale'; readonly replicas: number }
  /** An extra service scales up under load, scales to zero when idle, and is woken by a request. */
  | { readonly kind: 'autoscale' }
  | { readonly kind: 'routed' }
  /** The app scales up while only this host accepts tasks. It is then rebalanced, and scaled down again. */
  | { readonly kind: 'rebalance'; readonly host: Target }
  /** The host is activated again `seconds` after the drain has ended. */
  | { readonly kind: 'drain'; readonly host: Target; readonly seconds: number }
  /** The data goes to the next host. */
  | { readonly kind: 'move'; readonly service: 'db' | 'cache' }
  /** A snapshot of the database is taken under load, and restored over it. */
  | { readonly kind: 'restore-copy' }
  | { readonly kind: 'restore-off-site' }
  | { readonly kind: 'run-job' }
  /** A second team gets its own namespace, deploys with an access key, and is removed again. */
  | { readonly kind: 'tenant' }
  /** Writes the cluster's backup and a dump of the database. */
  | { readonly kind: 'backup' }

/** A peer that crashes runs with `--keep-tasks`. */
export type PeerEnd = 'keep-tasks' | 'stop-tasks' | 'crash'

/** What happens to the machines. A fault is repaired after its `seconds`, or at once. */
export type Fault =
  | { readonly kind: 'restart-peer'; readonly host: Target; readonly tasks: PeerEnd }
  | { readonly kind: 'restart-engine'; readonly host: Target }
  | { readonly kind: 'reboot'; readonly host: Target }
  | { readonly kind: 'power-cut'; readonly host: Target; readonly seconds: number }
  | { readonly kind: 'cut-cable'; readonly host: Target; readonly seconds: number }
  | { readonly kind: 'fill-disk'; readonly host: Target; readonly seconds: number }
  /** The disk is destroyed, and the host joins again under its name and address. */
  | { readonly kind: 'reinstall'; readonly host: Target }
  | { readonly kind: 'registry-away'; readonly seconds: number }

/** These replace every peer, so nothing overlaps them. */
export type Renewal =
  /** All managers lose their directories, and a new cluster is made from the last backup. The tasks' data stays. */
  | { readonly kind: 'restore' }
  /** Only as the first step: the cluster is bootstrapped with the previous release, and is upgraded peer by peer. */
  | { readonly kind: 'upgrade' }
  /** Every peer keeps its tasks, and is replaced by another build of this release. */
  | { readonly kind: 'upgrade-build' }

export type Action = Change | Fault | Renewal

export interface Step {
  readonly action: Action
  readonly meanwhile?: { readonly afterSeconds: number; readonly action: Fault }
}

const seconds = /^\d{1,3}s$/
const count = /^[1-9]$/

/** The arguments that follow each kind, in order. */
const changeArgs = {
  deploy: { version: versions },
  'change-secret': {},
  'change-label': {},
  'docker-update': {},
  'update-db': {},
  rename: { service: ['app', 'web'], version: ['good', 'crashing'] },
  rollback: {},
  'stack-rollback': {},
  'change-files': {},
  pause: { seconds },
  scale: { replicas: count },
  autoscale: {},
  routed: {},
  rebalance: { host: targets },
  drain: { host: targets, seconds },
  move: { service: ['db', 'cache'] },
  'restore-copy': {},
  'restore-off-site': {},
  'run-job': {},
  tenant: {},
  backup: {},
} satisfies Record<Change['kind'], ArgSpec>

const faultArgs = {
  'restart-peer': { host: targets, tasks: ['keep-tasks', 'stop-tasks', 'crash'] },
  'restart-engine': { host: targets },
  reboot: { host: targets },
  'power-cut': { host: targets, seconds },
  'cut-cable': { host: targets, seconds },
  'fill-disk': { host: targets, seconds },
  reinstall: { host: targets },
  'registry-away': { seconds },
} satisfies Record<Fault['kind'], ArgSpec>

type ArgSpec = Readonly<Record<string, readonly string[] | RegExp>>

const argsByKind = new Map<string, ArgSpec>(
  Object.entries({ ...changeArgs, ...faultArgs, restore: {}, upgrade: {}, 'upgrade-build': {} }),
)

export const kinds = [...argsByKind.keys()]

export function isRenewal(action: Action): action is Renewal {
  return ['restore', 'upgrade', 'upgrade-build'].includes(action.kind)
}

export function isFault(action: Action): action is Fault {
  return action.kind in faultArgs
}

/**
 * How long the operator waits before replacing a destroyed host. With two destroyed disks, both are lost before the first repair.
 * Otherwise the second could be one of only two voters, and the host that has just joined would have to join once more.
 */
export function secondsBeforeRejoin({ action, meanwhile }: Step): number {
  return action.kind === 'reinstall' && meanwhile?.action.kind === 'reinstall' ? meanwhile.afterSeconds + 1 : 0
}

export function formatStep({ action, meanwhile }: Step): string {
  const first = formatAction(action)
  return meanwhile === undefined ? first : `${first} + ${meanwhile.afterSeconds}s ${formatAction(meanwhile.action)}`
}

export function formatAction(action: Action): string {
  const values = new Map(Object.entries(action))
  const fields = Object.keys(argsByKind.get(action.kind) ?? {})
  return [action.kind, ...fields.map((field) => `${values.get(field)}${field === 'seconds' ? 's' : ''}`)].join(' ')
}

/** Steps are separated by `;` or by line ends, and `#` begins a comment. Throws an error that names the line and the step. */
export function parseSteps(text: string): Step[] {
  return text
    .split('\n')
    .flatMap((line, at) =>
      line
        .replace(/#.*/s, '')
        .split(';')
        .map((step) => ({ step: step.trim(), lineNumber: at + 1 })),
    )
    .filter(({ step }) => step !== '')
    .map(({ step, lineNumber }, index) => parseStep(step, index, lineNumber))
}

function parseStep(line: string, index: number, lineNumber: number): Step {
  const reject = (reason: string): never => {
    throw new Error(`line ${lineNumber}, step ${index + 1}, "${line}": ${reason}`)
  }
  const [first = [], second, third] = line.split('+').map((part) => part.trim().split(/\s+/))
  const action = parseAction(first, reject)
  if (action.kind === 'upgrade' && index > 0) reject('upgrade can only be the first step')
  if (second === undefined) return { action }
  if (third !== undefined) reject('at most two actions can overlap')
  if (isRenewal(action)) reject(`nothing can overlap ${action.kind}`)
  const delay = seconds.test(second[0] ?? '') ? second.shift() : undefined
  const fault = parseAction(second, reject)
  if (!isFault(fault)) return reject(`the second action must be one of ${Object.keys(faultArgs).join(', ')}`)
  return { action, meanwhile: { afterSeconds: Number.parseInt(delay ?? '0', 10), action: fault } }
}

function parseAction([kind = '', ...words]: readonly string[], reject: (reason: string) => never): Action {
  const fields = Object.entries(argsByKind.get(kind) ?? reject(`expected one of ${kinds.join(', ')}`))
  const usage = fields.map(([, form]) => (form instanceof RegExp ? (form === seconds ? 'SECONDSs' : '1…9') : form.join('|')))
  const fits = fields.every(([, form], at) =>
    form instanceof RegExp ? form.test(words[at] ?? '') : form.includes(words[at] ?? ''),
  )
  if (!fits || words.length !== fields.length) reject(`expected ${[kind, ...usage].join(' ')}`)
  const values = fields.map(([field, form], at) => [
    field,
    form instanceof RegExp ? Number.parseInt(words[at] ?? '', 10) : words[at],
  ])
  return { kind, ...Object.fromEntries(values) }
}
