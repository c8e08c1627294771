/**
 * What a driver can do, and what a task needs of it. A driver runs a node's tasks as containers, processes or functions. No other
 * file outside `drivers/` knows a driver by its name. Pure.
 */

const engineAbilities = ['images', 'mounts', 'networks', 'limits', 'exec', 'stats', 'recover'] as const
/**
 * The names with which a driver declares what it can do. `recover` means that it finds its running tasks again after its peer
 * restarts, and `remote` that it runs them in another system, such as Kubernetes. See docs/guides/write-a-driver.md.
 */
export const driverAbilities = [...engineAbilities, 'remote'] as const
/** Something that a spec may need of a driver. The scheduler places tasks by it. */
export type DriverAbility = (typeof driverAbilities)[number]

/** By driver name. A later release may add abilities, which this release keeps and ignores. */
export type Declarations = Readonly<Record<string, readonly string[]>>

/** What a driver can do, with one flag for each ability. */
export interface Abilities extends Readonly<Record<DriverAbility, boolean>> {
  /** The driver has a `store`, through which the leader builds images and inspects volumes. */
  readonly store: boolean
  /** Nothing is known of the driver, so it gets every task that names it and rejects what it cannot run. */
  readonly isAssumed: boolean
}

/** The driver of a task that has an image and names no driver. */
export const defaultImageDriver = 'docker'
/** The driver of any other task that names no driver. */
export const defaultCommandDriver = 'process'
/** Not among the built-in names, because a user of an earlier release may have given this name to a driver of their own. */
export const kubernetesDriverName = 'kubernetes'
export const kubernetesAbilities: readonly DriverAbility[] = ['images', 'limits', 'exec', 'recover', 'remote']

const builtIn: ReadonlyMap<string, Abilities> = new Map([
  [defaultImageDriver, declared([...engineAbilities, 'store'])],
  [defaultCommandDriver, declared(['exec', 'stats'])],
  ['inline', declared([])],
])
const assumed: Abilities = { ...declared(engineAbilities), isAssumed: true }

/**
 * What the named driver can do. Without a declaration this is what releases before 0.5.0 took it to do. That covers drivers that
 * declare nothing, node records that such a release stored, and code that sees only a spec.
 */
export function abilitiesOf(driver: string, declarations?: Declarations): Abilities {
  const abilityNames = declarations !== undefined && Object.hasOwn(declarations, driver) ? declarations[driver] : undefined
  return abilityNames === undefined ? (builtIn.get(driver) ?? assumed) : declared(abilityNames)
}

function declared(abilityNames: readonly string[]): Abilities {
  const has = (ability: DriverAbility | 'store'): boolean => abilityNames.includes(ability)
  return {
    images: has('images'),
    mounts: has('mounts'),
    networks: has('networks'),
    limits: has('limits'),
    exec: has('exec'),
    stats: has('stats'),
    recover: has('recover'),
    remote: has('remote'),
    store: has('store'),
    isAssumed: false,
  }
}

/** The names of the abilities in a node's description. */
export function abilityNamesOf(abilities: Abilities): readonly string[] {
  return ([...driverAbilities, 'store'] as const).filter((ability) => abilities[ability])
}

/** The fields of a task template, given or resolved, that decide which driver can run it. */
interface Needs {
  readonly driver?: string | undefined
  readonly image?: string | undefined
  readonly localImage?: { readonly name: string } | undefined
  readonly namespace?: string | undefined
  readonly selfFenceAfterMs?: number | undefined
  readonly mounts?: readonly { readonly type: string }[] | undefined
  readonly networks?: readonly { readonly name: string }[] | undefined
  readonly health?: { readonly command?: unknown } | undefined
  readonly ready?: { readonly command?: unknown } | undefined
}

export function driverOf(task: Pick<Needs, 'driver' | 'image'>): string {
  return task.driver ?? (isContainer(task) ? defaultImageDriver : defaultCommandDriver)
}

/** True for the built-in drivers whose tasks run on the node itself, with the peer's rights. */
export function runsOnHost(driver: string): boolean {
  return builtIn.get(driver)?.images === false
}

/** True if the driver's tasks are functions in the peer's own process. */
export function runsFunctions(driver: string): boolean {
  return driver === 'inline'
}

/** A task with an image has a file system and an address of its own. Only a driver with `images` gets such a task. */
export function isContainer({ image }: Pick<Needs, 'image'>): boolean {
  return image !== undefined
}

/** Why the driver cannot run the task, or undefined. A limit is no such reason: a driver without `limits` ignores it. */
export function unmetNeed(task: Needs, can: Abilities): string | undefined {
  return unmetNeeds(task, can)[0]?.why
}

/** Every reason why the driver cannot run the task, each with its key path in a spec. */
export function unmetNeeds(task: Needs, can: Abilities): readonly { readonly path: string; readonly why: string }[] {
  const found: { path: string; why: string }[] = []
  const lacks = (key: string, message: string) =>
    found.push({ path: `task.${key}`, why: `the ${driverOf(task)} driver ${message}` })
  if (isContainer(task) && !can.images) lacks('image', 'runs no image')
  if (can.remote) {
    // A remote driver runs tasks in another system, such as Kubernetes, which does not isolate skein's namespaces from each
    // other.
    if (task.namespace !== undefined) lacks('driver', 'runs only tasks of the namespace default')
    if (!isContainer(task)) lacks('image', 'needs an image')
    if (isContainer(task) && task.localImage?.name === task.image) lacks('image', 'runs only images from a registry')
    // `selfFenceAfterMs` stops a task when its node loses contact with the managers. Such a node may be cut off from the other
    // system too.
    if (task.selfFenceAfterMs !== undefined) lacks('selfFenceAfterMs', 'cannot promise to stop a task in time')
  }
  // Drivers that declare nothing have only ever seen the mounts of containers.
  const mayMount = can.mounts && (isContainer(task) || !can.isAssumed)
  for (const [index, { type }] of (task.mounts ?? []).entries()) {
    if (can.remote && type === 'files') lacks(`mounts[${index}]`, 'gets no files from skein')
    else if (!mayMount && !(can.remote && type === 'tmpfs')) lacks(`mounts[${index}]`, 'mounts no volume or directory')
  }
  if (task.ready?.command !== undefined && !can.exec) lacks('ready.command', 'runs no ready command; use an http or tcp check')
  if (task.health?.command !== undefined && !can.exec) lacks('health.command', 'runs no health command; use an http or tcp check')
  if (can.networks || !isContainer(task)) return found
  // A container joins the default network of its cluster or its stack without asking for it.
  const network = task.networks?.find(({ name }) => name !== 'default' && !name.endsWith('_default'))
  if (network !== undefined) lacks('networks', `cannot join the network ${network.name}`)
  return found
}
